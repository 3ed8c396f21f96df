//! HTTPS, client certificates and TLS passthrough on one port.

use std::sync::Arc;

use anyhow::{Result, ensure};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sandbox::{Proxy, ProxySettings, free_ports};
use serde_json::json;
use test_support::poll;

use super::edge::{TestCa, curl, expect, forward, https, route, rule, secret, start_gateway};
use crate::application::Application;
use crate::services::Services;
use crate::world::SOON;

/// Starts the service `vault`, which serves HTTPS itself.
async fn add_https_service(mesh: &mut Services, ca: &TestCa) -> Result<Application> {
    let pem = ca.issue("application", "vault.tls.test")?.into_bytes();
    let chain = vec![CertificateDer::from_pem_slice(&pem)?];
    let key = PrivateKeyDer::from_pem_slice(&pem)?;
    let config = rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(chain, key)?;
    let application = Application::start("vault", Some(Arc::new(config).into())).await?;
    let settings =
        ProxySettings { protocol: "tcp", ..ProxySettings::service("default", "vault", "vault", application.port()) };
    mesh.proxies.push(Proxy::start(&mesh.sandbox, &mesh.control_plane, &settings).await?);
    Ok(application)
}

#[tokio::test]
async fn each_server_name_gets_its_own_certificate_and_listener() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mut mesh = Services::start(&[("app", &application)]).await?;
    let [port] = free_ports()?;
    let ca = TestCa::new(&mesh.sandbox)?;
    let _vault = add_https_service(&mut mesh, &ca).await?;
    for (name, hostname) in [("shop", "*.shop.test"), ("blog", "blog.test")] {
        ca.store(&mesh, name, hostname).await?;
    }
    mesh.control_plane.apply(&secret("clients", &ca.pem())).await?;
    let mut private = https(port, "admin.shop.test", &["shop"]);
    private["tls"]["clientValidation"] = json!({"ca": {"secret": "clients"}});
    let passthrough =
        json!({"port": port, "protocol": "TLS", "hostname": "*.tls.test", "tls": {"mode": "PASSTHROUGH"}});
    let listeners =
        json!([https(port, "*", &["shop", "blog"]), https(port, "lost.shop.test", &["lost"]), private, passthrough]);
    start_gateway(&mut mesh, &listeners).await?;
    mesh.apply("MeshHTTPRoute", "app", route(&[], &[rule("/", forward("app"))])).await?;
    mesh.apply("MeshTCPRoute", "vault", route(&["vault.tls.test"], &[json!({"default": forward("vault")})])).await?;
    let of_ann = ca.issue("ann", "ann.test")?;
    let call_vault = async || curl(&mesh.sandbox, &format!("https://vault.tls.test:{port}")).await;
    poll("the passthrough answers", SOON, call_vault, |it| it.contains("vault: GET / ")).await?;
    for (host, flags, text) in [
        ("blog.test", "", "HTTP/2 200"),
        ("eu.shop.test", "--http1.1", "app: GET / "),
        ("other.test", "--insecure", "CN=shop"),
        ("eu.shop.test", "-H host:us.shop.test", "HTTP/2 200"),
        ("eu.shop.test", "-H host:admin.shop.test", "HTTP/2 421"),
        ("admin.shop.test", "", "curl: ("),
        ("lost.shop.test", "", "curl: (35)"),
        ("other.tls.test", "--insecure", "curl: (35)"),
        ("admin.shop.test", "--cert ann.pem", "HTTP/2 200"),
    ] {
        expect(&mesh, &format!("https://{host}:{port} {flags}"), text).await?;
    }
    ensure!(application.last_request().contains("x-forwarded-client-subject: CN=ann"), application.last_request());
    let faults = mesh.control_plane.get("/faults").await?.to_string();
    ensure!(faults.contains("MissingSecret") && faults.contains("lost"), faults);
    let config = mesh.control_plane.get("/meshes/default/dataplanes/edge-1/_config").await?.to_string();
    ensure!(config.contains("blog.test") && !config.contains("LS0tLS1CRUdJTiBQUklW"), "it must show no private key");

    let refused = mesh.control_plane.apply(&secret("blog", &(ca.pem() + &of_ann))).await;
    ensure!(format!("{refused:?}").contains("does not belong to its first certificate"), "{refused:?}");
    ensure!(mesh.control_plane.delete("/meshes/default/secrets/blog").await.is_err());
    Ok(())
}
