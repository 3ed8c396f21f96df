//! A mesh with the gateway `edge`, and its clients.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use sandbox::{JoinRole, Proxy, Sandbox};
use serde_json::{Value, json};

use crate::services::{Services, service};
use crate::status::resource;

/// Creates the gateway, and joins an instance at `127.0.0.1`. It is the last proxy of the mesh.
pub(crate) async fn start_gateway(mesh: &mut Services, listeners: &Value) -> Result<()> {
    mesh.control_plane.apply(&resource("MeshGateway", "edge", json!({"conf": {"listeners": listeners}}))).await?;
    mesh.proxies.push(Proxy::join(&mesh.sandbox, &mesh.control_plane, "edge-1", JoinRole::Gateway("127.0.0.1")).await?);
    Ok(())
}

pub(crate) async fn set_listeners(mesh: &Services, listeners: &Value) -> Result<()> {
    mesh.apply("MeshGateway", "edge", json!({"conf": {"listeners": listeners}})).await
}

pub(crate) fn https(port: u16, hostname: &str, secrets: &[&str]) -> Value {
    let certificates = Value::from_iter(secrets.iter().map(|name| json!({"secret": name})));
    json!({"port": port, "protocol": "HTTPS", "hostname": hostname, "tls": {"certificates": certificates}})
}

/// An empty section means all listeners.
pub(crate) fn target(section: &str) -> Value {
    json!({"kind": "MeshGateway", "labels": {"kuma.io/display-name": "edge"}, "sectionName": section})
}

/// The spec of a MeshHTTPRoute or MeshTCPRoute.
pub(crate) fn route(hostnames: &[&str], rules: &[Value]) -> Value {
    json!({"targetRef": target(""), "to": [{"targetRef": {"kind": "Mesh"}, "hostnames": hostnames, "rules": rules}]})
}

pub(crate) fn rule(prefix: &str, conf: Value) -> Value {
    json!({"matches": [{"path": {"type": "PathPrefix", "value": prefix}}], "default": conf})
}

pub(crate) fn forward(name: &str) -> Value {
    json!({"backendRefs": [service(name)]})
}

pub(crate) fn secret(name: &str, pem: &str) -> Value {
    json!({"type": "Secret", "mesh": "default", "name": name, "data": BASE64_STANDARD.encode(pem)})
}

/// Runs `curl` in the sandbox, where it trusts `ca.pem`. All names lead to `127.0.0.1`. Returns its verbose output.
pub(crate) async fn curl(sandbox: &Sandbox, arguments: &str) -> Result<String> {
    let common = "-sSv --stderr - --max-time 20 --noproxy * --path-as-is --cacert ca.pem --connect-to ::127.0.0.1:";
    let script = format!("set -f; exec curl {arguments} {common}");
    let output = tokio::process::Command::new("sh").args(["-c", &script]).current_dir(sandbox.dir()).output().await?;
    ensure!(output.status.code() != Some(127), "curl is not installed");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The output of `curl` must contain a text.
pub(crate) async fn expect(mesh: &Services, arguments: &str, text: &str) -> Result<()> {
    let output = curl(&mesh.sandbox, arguments).await?;
    ensure!(output.contains(text), "curl {arguments}: no {text:?} in\n{output}");
    Ok(())
}

/// The CA that `curl` trusts.
pub(crate) struct TestCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
    directory: PathBuf,
}

impl TestCa {
    pub(crate) fn new(sandbox: &Sandbox) -> Result<Self> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        std::fs::write(sandbox.dir().join("ca.pem"), issuer.pem())?;
        Ok(Self { issuer, directory: sandbox.dir().to_owned() })
    }

    pub(crate) fn pem(&self) -> String {
        self.issuer.pem()
    }

    /// A certificate with its key. It is also written to the file `SUBJECT.pem`.
    pub(crate) fn issue(&self, subject: &str, hostname: &str) -> Result<String> {
        let mut params = CertificateParams::new([hostname.to_owned()])?;
        let key = KeyPair::generate()?;
        params.distinguished_name.push(DnType::CommonName, subject);
        let pem = params.signed_by(&key, &self.issuer)?.pem() + &key.serialize_pem();
        std::fs::write(self.directory.join(format!("{subject}.pem")), &pem).context("could not write a certificate")?;
        Ok(pem)
    }

    /// Stores a certificate in the Secret with the name of its subject.
    pub(crate) async fn store(&self, mesh: &Services, subject: &str, hostname: &str) -> Result<()> {
        mesh.control_plane.apply(&secret(subject, &self.issue(subject, hostname)?)).await
    }
}
