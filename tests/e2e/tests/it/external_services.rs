//! External services whose endpoints have their own names and certificates.

use std::sync::Arc;

use anyhow::Result;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, JoinRole, Proxy, ProxySettings, Sandbox, Upstream};
use serde_json::json;
use test_support::poll;

use crate::application::Application;
use crate::gateway::edge::TestCa;
use crate::status::resource;
use crate::world::{SOON, allow_all, identity};

async fn start_server(ca: &TestCa, name: &str, hostname: &str) -> Result<Application> {
    let pem = ca.issue(name, hostname)?;
    let chain = vec![CertificateDer::from_pem_slice(pem.as_bytes())?];
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let tls = builder.with_no_client_auth().with_single_cert(chain, PrivateKeyDer::from_pem_slice(pem.as_bytes())?)?;
    Application::start(name, Some(Arc::new(tls).into())).await
}

#[tokio::test]
async fn a_standby_is_called_and_verified_by_its_own_name() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let ca = TestCa::new(&sandbox)?;
    let primary = start_server(&ca, "primary", "127.0.0.1").await?;
    let standby = start_server(&ca, "standby", "localhost").await?;
    let control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let bank = json!({
        "match": {"type": "HostnameGenerator", "port": 80, "protocol": "http"},
        "endpoints": [
            {"address": "127.0.0.1", "port": primary.port(), "priority": 0},
            {"address": "localhost", "port": standby.port(), "priority": 1},
        ],
        "tls": {"enabled": true, "verification": {"caCert": {"type": "InsecureInline", "insecureInline": {"value": ca.pem()}}}},
    });
    let target = json!({"kind": "MeshExternalService", "labels": {"kuma.io/display-name": "bank"}});
    let check = json!({"interval": "200ms", "noTrafficInterval": "200ms", "unhealthyThreshold": 1, "http": {"path": "/health"}});
    let rule =
        |path: &str, conf| json!({"matches": [{"path": {"type": "PathPrefix", "value": path}}], "default": conf});
    let rewrite = json!({"filters": [{"type": "URLRewrite", "urlRewrite": {"hostname": "shop.example"}}]});
    let rules = [rule("/shop", rewrite), rule("/", json!({}))];
    for it in [
        identity("24h"),
        allow_all(),
        resource("MeshExternalService", "bank", bank),
        resource("MeshHealthCheck", "bank", json!({"to": [{"targetRef": target, "default": check}]})),
        resource("MeshHTTPRoute", "bank", json!({"to": [{"targetRef": target, "rules": rules}]})),
    ] {
        control_plane.apply(&it).await?;
    }
    let _egress = Proxy::join(&sandbox, &control_plane, "egress", JoinRole::Egress).await?;
    let outbounds = vec![Upstream { kind: "MeshExternalService", name: "bank".to_owned(), port: 80 }];
    let client =
        Proxy::start(&sandbox, &control_plane, &ProxySettings::client("default", "client", "client", outbounds))
            .await?;
    client.call_until(SOON, |_, body| body.starts_with("primary")).await?;
    let is_check = |request: &String| request.starts_with("GET /health") && request.contains("host: localhost\r");
    poll("the standby is checked by its name", SOON, async || Ok(standby.last_request()), is_check).await?;

    drop(primary);
    client.call_until(SOON, |_, body| body.starts_with("standby")).await?;
    for (path, host) in [("/pay", "localhost"), ("/shop", "shop.example")] {
        client.call(path).await?;
        let request = standby.find_request(&format!("GET {path}"));
        assert!(request.contains(&format!("host: {host}\r")), "{request}");
    }
    Ok(())
}
