//! The section `store.postgres`.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;

use postgres_store::{PostgresPassword, PostgresSettings, PostgresTls};
use settings::{Setting, SettingsError, SettingsTree, keys};

/// Converts the section.
///
/// # Errors
/// The first invalid value.
pub(crate) fn postgres(tree: &SettingsTree) -> Result<PostgresSettings, SettingsError> {
    let invalid = |key: &dyn Display, why: &str| SettingsError::Invalid(format!("{key}: {why}"));
    let text = |key: Setting<str>| Some(tree.get(key).to_owned()).filter(|text| !text.is_empty());
    let required = |key: Setting<str>| text(key).ok_or_else(|| invalid(&key, "must not be empty"));
    let path = |key: Setting<str>| text(key).map(PathBuf::from);
    let tls = match (tree.get(keys::POSTGRES_TLS_MODE), path(keys::POSTGRES_TLS_CA_PATH)) {
        ("disable", _) => PostgresTls::Disable,
        ("prefer", None) if path(keys::POSTGRES_TLS_CERT_PATH).is_none() => PostgresTls::Prefer,
        ("prefer" | "verifyNone", None) => PostgresTls::VerifyNone,
        // A configured CA is always checked.
        ("prefer" | "verifyNone" | "verifyCa", Some(ca)) => PostgresTls::VerifyCa(ca),
        ("verifyFull", Some(ca)) => PostgresTls::VerifyFull(ca),
        ("verifyCa" | "verifyFull", None) => {
            return Err(invalid(&keys::POSTGRES_TLS_CA_PATH, "this tls.mode needs the CA of the server"));
        }
        (other, _) => {
            return Err(invalid(
                &keys::POSTGRES_TLS_MODE,
                &format!("expected prefer, disable, verifyNone, verifyCa or verifyFull, got {other:?}"),
            ));
        }
    };
    if path(keys::POSTGRES_TLS_CERT_PATH).is_some() != path(keys::POSTGRES_TLS_KEY_PATH).is_some() {
        return Err(invalid(&"store.postgres.tls", "set both certPath and keyPath, or neither"));
    }
    let port = Some(tree.get(keys::POSTGRES_PORT)).filter(|port| *port > 0 && tree.is_in_range(keys::POSTGRES_PORT));
    // With 0, Kuma waits forever. A replica would then never try another host.
    let timeout_s = match tree.get(keys::POSTGRES_CONNECTION_TIMEOUT) {
        0 => SettingsTree::defaults().get(keys::POSTGRES_CONNECTION_TIMEOUT),
        seconds => seconds,
    };
    Ok(PostgresSettings {
        hosts: required(keys::POSTGRES_HOST)?.split(',').map(|host| host.trim().to_owned()).collect(),
        port: port.ok_or_else(|| invalid(&keys::POSTGRES_PORT, "expected a number from 1 to 65535"))?,
        user: required(keys::POSTGRES_USER)?,
        password: path(keys::POSTGRES_PASSWORD_FILE).map_or_else(
            || PostgresPassword::Text(tree.get(keys::POSTGRES_PASSWORD).to_owned()),
            PostgresPassword::File,
        ),
        database: required(keys::POSTGRES_DB_NAME)?,
        connect_timeout: Duration::from_secs(timeout_s),
        tls,
        client_certificate: path(keys::POSTGRES_TLS_CERT_PATH).zip(path(keys::POSTGRES_TLS_KEY_PATH)),
        sends_sni: !tree.get(keys::POSTGRES_TLS_DISABLE_SSL_SNI),
        tolerates_newer_schema: tree.get(keys::POSTGRES_TOLERATE_NEWER_DB_VERSIONS),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::load;

    #[test]
    fn tls_is_used_by_default_and_required_when_files_are_named() {
        for (variables, expected) in [
            (&[][..], PostgresTls::Prefer),
            (&[("CA_PATH", "ca")], PostgresTls::VerifyCa("ca".into())),
            (&[("CERT_PATH", "certificate"), ("KEY_PATH", "key")], PostgresTls::VerifyNone),
            (&[("MODE", "disable")], PostgresTls::Disable),
        ] {
            let variable = |name: &str| {
                let name = name.strip_prefix("KUMA_STORE_POSTGRES_TLS_")?;
                variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
            };
            assert_eq!(postgres(&load(None, &variable).unwrap().settings.tree).unwrap().tls, expected);
        }
    }
}
