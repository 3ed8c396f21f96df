//! Which TLS callers speak, and the TLS of applications.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::Result;
use rustls::pki_types::{PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::application::{Application, request};
use crate::services::Services;

#[tokio::test]
async fn a_caller_without_inbounds_speaks_the_version_that_the_mesh_demands() -> Result<()> {
    let application = Application::start("app", None).await?;
    let mesh = Services::start(&[("app", &application)]).await?;
    mesh.ask("GET", "/", "").await?;
    let versions = mesh.client.admin("/stats?filter=cluster.kri.*ssl.versions").await?;
    assert!(versions.contains("TLSv1.3") && !versions.contains("TLSv1.2"), "by default: {versions}");
    for range in [json!({"min": "TLS13", "max": "TLS13"}), json!({"min": "TLS13"}), json!({"max": "TLS12"})] {
        mesh.apply("MeshTLS", "versions", json!({"rules": [{"default": {"tlsVersion": range}}]})).await?;
        let answer = mesh.ask("POST", "/", "").await?;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{range}: {answer}");
    }
    Ok(())
}

#[tokio::test]
async fn a_permissive_inbound_passes_the_tls_of_its_application_through() -> Result<()> {
    // An error says that this process has chosen its TLS implementation before.
    rustls::crypto::aws_lc_rs::default_provider().install_default().ok();
    let own = rcgen::generate_simple_self_signed(["app".to_owned()])?;
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let server = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key)?;
    let plain = Application::start("plain", None).await?;
    let secured = Application::start("secured", Some(TlsAcceptor::from(Arc::new(server)))).await?;
    let mesh = Services::start(&[("plain", &plain), ("secured", &secured)]).await?;
    mesh.apply("MeshTLS", "permissive", json!({"rules": [{"default": {"mode": "Permissive"}}]})).await?;

    let mut roots = RootCertStore::empty();
    roots.add(own.cert.der().clone())?;
    let client = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, mesh.proxies[1].inbound_port())).await?;
    let mut stream = TlsConnector::from(Arc::new(client)).connect(ServerName::try_from("app")?, stream).await?;
    stream.write_all(request("GET", "/", "").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    assert!(answer.ends_with("secured: GET / HTTP/1.1"), "{answer}");
    Ok(())
}
