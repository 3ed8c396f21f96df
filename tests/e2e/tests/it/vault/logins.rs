//! Tokens, client certificates and agents, and the reports of wrong settings.

use anyhow::Result;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Process, Sandbox, free_port};
use serde_json::{Value, json};
use test_support::until;

use super::server::{TRUST, Vault, documented, file, inline, until_new_ca, vault_identity};
use crate::world::SOON;

#[tokio::test]
async fn each_login_gets_a_ca_and_each_mistake_is_reported() -> Result<()> {
    let sandbox = Sandbox::for_control_planes()?;
    let Some(vault) = Vault::start(&sandbox).await? else { return Ok(()) };
    let variables = vec![("KUMA_GENERAL_DATA_SOURCE_DIRECTORY", vault.directory.display().to_string())];
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings { variables }).await?;
    let token = vault.run(&(documented("token create") + "cat vault-token")).await?;
    let by_token = vault.connection(json!({"token": file(&vault.directory.join("vault-token"))}))?;
    mistakes_are_reported(&vault, &control_plane, &by_token).await?;

    let (_agent, by_agent) = start_agent(&vault)?;
    let mut ca = String::new();
    for (connection, expiry) in [(&by_token, "1h"), (&by_agent, "3h"), (&allow_certificate(&vault).await?, "2h")] {
        let pki = json!({"mount": "mesh-pki/", "intermediateExpiry": expiry});
        control_plane.apply(&vault_identity("identity", connection, pki)).await?;
        ca = until_new_ca(&control_plane, TRUST, &ca).await?;
    }
    assert!(!control_plane.process().log().contains(&token));
    a_token_file_is_read_again_and_renewed(&vault, &control_plane).await
}

async fn mistakes_are_reported(vault: &Vault, control_plane: &ControlPlaneProcess, valid: &Value) -> Result<()> {
    let powerless = vault.run("vault token create -policy=default -field=token").await?;
    let with = |parent: &str, field: &str, value: Value| {
        let mut connection = valid.clone();
        connection["server"][parent][field] = value;
        vault_identity("identity", &connection, json!({"mount": "mesh-pki"}))
    };
    let with_pki = |pki| vault_identity("identity", valid, pki);
    for (identity, expected) in [
        (with("tls", "serverName", json!("other.example.com")), "not valid for name"),
        (with("auth", "token", inline("wrong")), "check the credentials"),
        (with("auth", "token", inline(&powerless)), "check that the Vault policy allows"),
        (with("auth", "token", file("/etc/hostname".as_ref())), "auth.token: the file must be"),
        (with_pki(json!({})), "Vault refused kong-mesh-pki-default/issuer/default/json"),
        (with_pki(json!({"mount": "mesh-pki", "intermediateExpiry": "2000h"})), "Vault limits the CA to 768h"),
        (with_pki(json!({"mount": "mesh-pki", "intermediateExpiry": "90000h"})), "issuer expires at"),
    ] {
        control_plane.apply(&identity).await?;
        until_warning(control_plane, expected).await?;
    }
    Ok(())
}

async fn a_token_file_is_read_again_and_renewed(vault: &Vault, control_plane: &ControlPlaneProcess) -> Result<()> {
    let create = async |options: &str| {
        vault.run(&format!("vault token create -policy=kuma {options} -field=token > new; mv new short")).await
    };
    let connection = vault.connection(json!({"token": file(&vault.directory.join("short"))}))?;
    create("-ttl=12s -renewable=false").await?;
    control_plane.apply(&vault_identity("identity", &connection, json!({"mount": "mesh-pki"}))).await?;
    until_warning(control_plane, "the Vault token expire").await?;
    create("-period=1h").await?;
    control_plane.until("/faults", SOON, |faults| !faults.to_string().contains("Vault token expire")).await?;
    let look_up = async || vault.run("vault token lookup $(cat short)").await;
    until("the new token is renewed", look_up, |token| token.contains("last_renewal")).await.map(drop)
}

async fn until_warning(control_plane: &ControlPlaneProcess, text: &str) -> Result<()> {
    until(text, async || Ok(control_plane.get("/faults").await?.to_string()), |it| it.contains(text)).await.map(drop)
}

/// Returns the connection with a client certificate, which is in one file with its key.
async fn allow_certificate(vault: &Vault) -> Result<Value> {
    let own = rcgen::generate_simple_self_signed(["kuma".to_owned()])?;
    let both = vault.directory.join("both.pem");
    std::fs::write(vault.directory.join("own.pem"), own.cert.pem())?;
    std::fs::write(&both, own.cert.pem() + &own.signing_key.serialize_pem())?;
    vault
        .run("vault auth enable cert; vault write auth/cert/certs/kuma token_policies=kuma certificate=@own.pem")
        .await?;
    let mut connection =
        vault.connection(json!({"type": "TLS", "tls": {"clientCert": file(&both), "clientKey": file(&both)}}))?;
    connection["server"]["tls"]["serverName"] = json!("localhost");
    Ok(connection)
}

/// Returns a Vault Proxy, and the connection through it.
fn start_agent(vault: &Vault) -> Result<(Process, Value)> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let path = vault.directory.join("proxy.json");
    let method = json!({"type": "token_file", "config": {"token_file_path": vault.directory.join("vault-token")}});
    let config = json!({
        "auto_auth": {"method": [method]},
        "api_proxy": {"use_auto_auth_token": true},
        "listener": [{"type": "tcp", "address": address, "tls_disable": true}],
    });
    std::fs::write(&path, config.to_string())?;
    let arguments = ["proxy", &format!("-config={}", path.display())];
    let process = Process::start("proxy", &vault.program, &arguments, &vault.variables, path.with_extension("log"))?;
    Ok((process, json!({"type": "Agent", "agent": {"address": format!("http://{address}")}})))
}
