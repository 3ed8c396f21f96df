//! `kumactl generate`: permissions, tokens, keys and certificates.

mod permissions;

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use identity::RsaPrivateKey;
use identity::token::{Claims, DataplaneClaims, SigningKey, UserClaims, ZoneClaims, issue};
use identity::x509::{KeyAlgorithm, Purpose, generate_for_hosts};
use jiff::SignedDuration;
use model::kinds::duration::GoDuration;
use reqwest::Method;
use serde_json::{Value, json};

use crate::cli::{GenerateCommand, OfflineFlags};
use crate::client::Client;
use crate::key_values;

/// Prints a new token, key or certificate.
///
/// # Errors
/// If flags contradict each other, a key cannot be read, or the control plane returns an error.
pub(crate) async fn run(command: GenerateCommand, client: Result<Client>) -> Result<()> {
    let generated = match command {
        GenerateCommand::JoinToken(flags) => return super::joining::generate(flags, &client?).await,
        GenerateCommand::Permissions(flags) => return permissions::run(&flags, &client?).await,
        GenerateCommand::DataplaneToken { valid_for, name, mesh, tag, proxy_type, workload, offline } => {
            if !matches!(proxy_type.as_str(), "" | "dataplane") {
                bail!(
                    "{proxy_type} is not a valid proxy type{}",
                    model::input::hint(&proxy_type, model::input::kind_successor(&format!("zone-{proxy_type}")), [])
                );
            }
            let tags = key_values::parse(&tag)?;
            if tags.contains_key("kuma.io/service") {
                eprintln!("Warning: inbounds have no tag kuma.io/service since Kuma 3.0: use --workload");
            }
            let tags = tags.into_iter().map(|(key, values)| (key, sorted(values.split(',')))).collect();
            let claims = DataplaneClaims { name, mesh, tags, proxy_type, workload };
            dataplane_token(claims, valid_for, &offline, client)
                .await
                .context("failed to generate a dataplane token")?
        }
        GenerateCommand::ZoneToken { zone, valid_for, scope, offline } => {
            if scope.iter().any(|scope| scope != ZoneClaims::CONTROL_PLANE_SCOPE) {
                bail!(
                    "invalid --scope values: [{}] (supported scopes: [cp]); zone proxies use dataplane tokens",
                    scope.join(" ")
                );
            }
            let body = json!({"zone": zone, "scope": scope, "validFor": go(valid_for)});
            let claims = ZoneClaims { zone, scope: Some(scope) };
            token(&claims, "/tokens/zone", body, valid_for, &offline, client)
                .await
                .context("failed to generate a zone token")?
        }
        GenerateCommand::UserToken { name, valid_for, group, offline } => {
            let body = json!({"name": name, "groups": group, "validFor": go(valid_for)});
            let claims = UserClaims { name, groups: (!group.is_empty()).then_some(group) };
            token(&claims, "/tokens/user", body, valid_for, &offline, client)
                .await
                .context("failed to generate a user token")?
        }
        GenerateCommand::SigningKey { format } => signing_key(&format)?,
        GenerateCommand::PublicKey { signing_key_path } => read_signing_key(&signing_key_path)?.public_key().to_pem(),
        GenerateCommand::TlsCertificate { kind, hostname, key_type, key_file, cert_file } => {
            return certificate(&kind, &hostname, &key_type, &key_file, &cert_file);
        }
    };
    print!("{generated}");
    std::io::stdout().flush().context("could not write to standard output")
}

fn sorted<'a>(values: impl Iterator<Item = &'a str>) -> Vec<String> {
    let set: std::collections::BTreeSet<_> = values.map(str::to_owned).collect();
    set.into_iter().collect()
}

/// A duration in Go's format.
fn go(duration: Duration) -> String {
    GoDuration::from(duration).to_string()
}

async fn dataplane_token(
    claims: DataplaneClaims,
    valid_for: Duration,
    offline: &OfflineFlags,
    client: Result<Client>,
) -> Result<String> {
    if valid_for.is_zero() && offline.signing_key_path.is_empty() {
        bail!("--valid-for must be positive, such as 24h");
    }
    let body = json!({
        "name": claims.name, "mesh": claims.mesh, "tags": claims.tags, "type": claims.proxy_type,
        "workload": claims.workload, "validFor": go(valid_for),
    });
    token(&claims, "/tokens/dataplane", body, valid_for, offline, client).await
}

/// A token from the control plane, or signed here if there is a signing key.
async fn token<C: Claims>(
    claims: &C,
    path: &str,
    body: Value,
    valid_for: Duration,
    offline: &OfflineFlags,
    client: Result<Client>,
) -> Result<String> {
    match (offline.signing_key_path.as_str(), offline.kid.as_str()) {
        ("", "") => client?.send(Method::POST, path, Some(body.to_string())).await?.success(),
        ("", _) => bail!("--kid needs --signing-key-path: pass both, or neither"),
        (_, "") => bail!("--kid is required when --signing-key-path is used"),
        (key_path, kid) => {
            let key = SigningKey { id: kid.to_owned(), key: read_signing_key(Path::new(key_path))? };
            let valid_for = SignedDuration::try_from(valid_for).context("--valid-for is too long")?;
            Ok(issue(claims, valid_for, &key, clock::now())?)
        }
    }
}

fn signing_key(format: &str) -> Result<String> {
    let pem = RsaPrivateKey::generate()?.to_pem()?;
    match format {
        "pem" => Ok(pem),
        "pem-base64" => Ok(STANDARD.encode(pem)),
        _ => bail!("invalid --format: use pem or pem-base64"),
    }
}

fn read_signing_key(path: &Path) -> Result<RsaPrivateKey> {
    let bytes =
        std::fs::read(path).with_context(|| format!("could not read a signing key file: {}", path.display()))?;
    RsaPrivateKey::parse(&bytes).context("--signing-key-path: the file is not a PEM-encoded signing key")
}

fn certificate(kind: &str, hosts: &[String], key_type: &str, key_file: &str, cert_file: &str) -> Result<()> {
    let usage = match kind {
        "server" => Purpose::Server,
        "client" => Purpose::Client,
        other => bail!("invalid --type {other:?}: use server or client"),
    };
    if hosts.is_empty() {
        bail!("at least one --hostname is required");
    }
    let key_type = match key_type {
        "rsa" => KeyAlgorithm::Rsa,
        "ecdsa" => KeyAlgorithm::P256,
        other => bail!("invalid --key-type {other:?}: use rsa or ecdsa"),
    };
    let pair = generate_for_hosts(hosts, usage, key_type, clock::now())?;
    write(key_file, 0o400, &pair.key_pem)?;
    write(cert_file, 0o600, &pair.certificate_pem)?;
    if key_file != "-" && cert_file != "-" {
        println!("Private key saved in {key_file}\nCertificate saved in {cert_file}");
    }
    Ok(())
}

fn write(path: &str, mode: u32, text: &str) -> Result<()> {
    if path == "-" {
        print!("{text}");
        return Ok(());
    }
    let file = private_files::create(path.as_ref(), mode);
    file.and_then(|mut file| file.write_all(text.as_bytes())).with_context(|| format!("could not write {path}"))
}
