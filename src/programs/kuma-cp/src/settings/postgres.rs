//! The section `store.postgres`.

use std::path::PathBuf;
use std::time::Duration;

use postgres_store::{PostgresSettings, PostgresTls};
use settings::{SettingsError, SettingsTree};

/// Replaces 0, with which Kuma waits forever: a replica would then never try another host.
const CONNECT_TIMEOUT_S: u64 = 5;

/// Converts the section.
///
/// # Errors
/// The first invalid value.
pub(crate) fn postgres(tree: &SettingsTree) -> Result<PostgresSettings, SettingsError> {
    let invalid = |key: &str, why: &str| SettingsError::Invalid(format!("store.postgres.{key}: {why}"));
    let text = |key: &str| Some(tree.text(&format!("store.postgres.{key}")).to_owned()).filter(|text| !text.is_empty());
    let required = |key: &str| text(key).ok_or_else(|| invalid(key, "must not be empty"));
    let path = |key: &str| text(key).map(PathBuf::from);
    let tls = match (tree.text("store.postgres.tls.mode"), path("tls.caPath")) {
        ("disable", _) => PostgresTls::Disable,
        ("verifyNone", None) => PostgresTls::VerifyNone,
        // As in PostgreSQL's own clients, a configured CA is always checked.
        ("verifyNone" | "verifyCa", Some(ca)) => PostgresTls::VerifyCa(ca),
        ("verifyFull", Some(ca)) => PostgresTls::VerifyFull(ca),
        ("verifyCa" | "verifyFull", None) => {
            return Err(invalid("tls.caPath", "this tls.mode needs the CA of the server"));
        }
        (other, _) => {
            return Err(invalid(
                "tls.mode",
                &format!("expected disable, verifyNone, verifyCa or verifyFull, got {other:?}"),
            ));
        }
    };
    if path("tls.certPath").is_some() != path("tls.keyPath").is_some() {
        return Err(invalid("tls", "set both certPath and keyPath, or neither"));
    }
    let port = u16::try_from(tree.number("store.postgres.port")).ok().filter(|port| *port > 0);
    let timeout_s = u64::try_from(tree.number("store.postgres.connectionTimeout")).ok().filter(|seconds| *seconds > 0);
    Ok(PostgresSettings {
        hosts: required("host")?.split(',').map(|host| host.trim().to_owned()).collect(),
        port: port.ok_or_else(|| invalid("port", "expected a number from 1 to 65535"))?,
        user: required("user")?,
        password: text("password").unwrap_or_default(),
        database: required("dbName")?,
        connect_timeout: Duration::from_secs(timeout_s.unwrap_or(CONNECT_TIMEOUT_S)),
        tls,
        client_certificate: path("tls.certPath").zip(path("tls.keyPath")),
        sends_sni: !tree.flag("store.postgres.tls.disableSSLSNI"),
        tolerates_newer_schema: tree.flag("store.postgres.tolerateNewerDBVersions"),
    })
}
