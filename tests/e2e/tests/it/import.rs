//! `kuma-cp import` with an export in Kuma's form. `tests/fleet` moves whole zones under traffic.

use anyhow::{Result, ensure};
use identity::RsaPrivateKey;
use identity::token::secret_spec;
use identity::x509::{CertificateSubject, generate_authority};
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Sandbox};

use crate::world::SOON;

const IMPORT: &str = "kuma-cp import --from-file export.yaml --new-certificate";

/// The export with new keys, and the certificate of its mesh CA.
fn export() -> Result<(String, String)> {
    let ca = generate_authority(CertificateSubject::TrustDomain("default.default.mesh.local"), clock::now())?;
    let data = |pem: &str| secret_spec(pem.as_bytes())["data"].to_string();
    let text = include_str!("import/export.yaml")
        .replace("SIGNING_KEY", &data(&RsaPrivateKey::generate()?.to_pem()?))
        .replace("CA_KEY", &data(&ca.key_pem))
        .replace("CA_CERTIFICATE", &data(&ca.certificate_pem));
    Ok((text, ca.certificate_pem))
}

/// Runs a command with the directories of the control plane `cp`, and expects an exit code and parts of its output.
async fn expect(sandbox: &Sandbox, command: &str, code: i32, parts: &[&str]) -> Result<()> {
    let mut shell = tokio::process::Command::new("/bin/sh");
    shell.args(["-c", &format!("{command} 2>&1")]).current_dir(sandbox.dir()).env_clear().env("PATH", sandbox.bin(""));
    let output =
        shell.envs([("KUMA_GENERAL_WORK_DIR", "cp"), ("KUMA_STORE_RAFT_DATA_DIR", "cp/data")]).output().await?;
    let text = String::from_utf8(output.stdout)?;
    let is_expected = output.status.code() == Some(code) && parts.iter().all(|part| text.contains(part));
    ensure!(is_expected, "{command}: expected {code} and {parts:?}, got {}:\n{text}", output.status);
    Ok(())
}

#[tokio::test]
async fn an_import_keeps_the_ca_and_the_addresses_and_can_be_repeated_until_the_first_start() -> Result<()> {
    let sandbox = &Sandbox::for_control_planes()?;
    let (text, ca) = export()?;
    let file = sandbox.dir().join("export.yaml");
    std::fs::write(&file, text.replace("name: all\n", "name: earlier\n"))?;
    let report = [
        "maxRetries: 3",
        "orders-1: --tag tier=gold\n",
        "edge: --tag kuma.io/listener-zoneingress=enabled,tier=gold\n",
    ];
    expect(sandbox, &format!("{IMPORT} --dry-run"), 0, &report).await?;
    ensure!(!sandbox.dir().join("cp").exists());
    expect(sandbox, IMPORT, 0, &["Imported"]).await?;
    // This file is written last, so a power failure leaves the directory without it.
    std::fs::remove_file(sandbox.dir().join("cp/data/replica"))?;
    let mut early = ControlPlaneProcess::launch(sandbox, "cp", ControlPlaneSettings::default(), &[])?;
    ensure!(!early.process().ended(SOON).await?.success() && early.process().log().contains("import was interrupted"));
    expect(sandbox, IMPORT, 0, &[]).await?;
    std::fs::write(&file, text)?;
    expect(sandbox, IMPORT, 0, &[]).await?;

    let mut cp = ControlPlaneProcess::start(sandbox, "cp", ControlPlaneSettings::default()).await?;
    cp.until("/meshes/default/meshtrusts/identity", SOON, |it| it["spec"]["caBundles"][0]["pem"]["value"] == *ca)
        .await?;
    let service = cp.get("/meshes/default/meshservices/orders").await?;
    ensure!(service["status"]["vips"][0]["ip"] == "241.0.0.77" && service["spec"]["state"] == "Available", "{service}");
    ensure!(cp.get("/").await?["clusterId"] == "the-cluster");
    ensure!(cp.get("/meshes/default").await?["creationTime"] == "2026-01-02T03:04:05Z");
    ensure!(cp.get("/meshes/default/meshcircuitbreakers").await?["total"] == 1);
    ensure!(
        cp.get("/meshes/default/dataplane-insights/orders-1").await?["subscriptions"][0]["disconnectTime"].is_string()
    );
    expect(sandbox, &format!("kuma-cp import --from-api {}", cp.api()), 2, &["dpServer.port: ", "kuma-cp.key"]).await?;
    cp.process().stop().await?;
    expect(sandbox, IMPORT, 2, &["has already run"]).await
}

#[tokio::test]
async fn an_import_that_would_lose_something_writes_nothing_and_names_the_remedy() -> Result<()> {
    let sandbox = &Sandbox::for_control_planes()?;
    let (text, _) = export()?;
    let zones = (1..100).map(|number| format!("{{type: Zone, name: z{number}}}\n---\n")).collect::<Vec<_>>().concat();
    let edits: [(&str, &str, &[&str]); 13] = [
        ("user-token-signing", "other", &["--profile all --include-admin"]),
        ("{type: Zone, name: default}", "", &["--profile all"]),
        ("{type: Zone,", &format!("{zones}{{type: Zone,"), &["exactly 100"]),
        ("Version: 3.0.0", "Version: 2.14.1", &["kumactl convert"]),
        ("Zone, name: default", "Zone, name: west", &["multizone.zone.name: west"]),
        ("name: identity-", "name: other-", &["CA of a MeshIdentity is missing"]),
        ("241.0.0.77", "240.0.0.77", &["ipam.*.cidr", "orders: 240.0.0.77"]),
        ("selector:", "selectr:", &["spec.selectr", "MeshIdentity/default/identity", "MeshService/default/orders"]),
        ("type: MeshCircuitBreaker", "type: MeshOPA", &["unknown type \"MeshOPA\""]),
        ("\"version\"", "\"kuma.io/version\"", &["could not reconnect", "kuma.io/version"]),
        ("labels: {kuma.io/zone: east, ", "labels: {", &["policies.resolveBackendsAnywhere: true"]),
        ("10.0.0.1", "169.254.0.1", &["policies.allowLocalEndpoints: true"]),
        ("10.0.0.1,", "10.0.0.1, transparentProxying: {redirectPortInbound: 15006},", &["defaults.restrictOutbound"]),
    ];
    for (from, to, parts) in edits {
        std::fs::write(sandbox.dir().join("export.yaml"), text.replace(from, to))?;
        expect(sandbox, IMPORT, 2, parts).await?;
    }
    std::fs::write(sandbox.dir().join("export.yaml"), &text)?;
    expect(sandbox, "kuma-cp import --from-file export.yaml", 2, &["copy kuma-cp.crt and kuma-cp.key"]).await?;
    expect(sandbox, &format!("KUMA_MODE=global {IMPORT}"), 2, &["mode: zone"]).await?;
    ensure!(!sandbox.dir().join("cp").exists());
    Ok(())
}
