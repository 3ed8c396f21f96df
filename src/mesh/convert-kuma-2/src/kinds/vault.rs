//! The CA backend `vault` of Kong Mesh becomes the extension of the same name.

use serde_json::{Value, json};

use super::services::data_source;
use crate::difference::ConversionDifference;
use crate::input::fields::{Moves, get_mut, move_all, put, take};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

const FIELD: &str = "mtls.backends.conf.fromCp";

const SETTINGS: Moves<'_> = &[
    ("address", "connection.server.address"),
    ("agentAddress", "connection.agent.address"),
    ("namespace", "connection.namespace"),
    ("pki", "pki.mount"),
    ("tls.serverName", "connection.server.tls.serverName"),
    ("tls.skipVerify", "connection.server.tls.skipVerify"),
];

const DATA_SOURCES: Moves<'_> = &[
    ("tls.caCert", "connection.server.tls.caCert"),
    ("auth.token", "connection.server.auth.token"),
    ("auth.tls.clientCert", "connection.server.auth.tls.clientCert"),
    ("auth.tls.clientKey", "connection.server.auth.tls.clientKey"),
];

/// The `provider` of the MeshIdentity. `parameters` are those of workload certificates.
pub(super) fn build_provider(job: &mut ResourceJob<'_>, conf: Value, parameters: Value) -> Result<Value> {
    let mut old = move_all("mtls.backends.conf", conf, &[("fromCp", "fromCp")])?["fromCp"].take();
    if old["auth"].get("aws").is_some() {
        return refuse(&format!("{FIELD}.auth.aws"), "is not supported: use a token, a client certificate or an agent");
    }
    take(&mut old, "role");
    take(&mut old, "commonName");
    for (path, _) in SETTINGS {
        if get_mut(&mut old, path).is_some_and(|value| *value == "" || *value == false) {
            take(&mut old, path);
        }
    }
    for (path, _) in DATA_SOURCES {
        if let Some(source) = get_mut(&mut old, path) {
            *source = data_source(&format!("{FIELD}.{path}"), source)?;
        }
    }
    let mut config = move_all(FIELD, old, &[SETTINGS, DATA_SOURCES].concat())?;
    if config["connection"].get("agent").is_some() {
        put(&mut config, "connection.type", "Agent");
    } else if config["connection"]["server"]["auth"].get("tls").is_some() {
        put(&mut config, "connection.server.auth.type", "TLS");
    }
    put(&mut config, "pki.certificateParameters", parameters);
    job.acceptance.require(
        ConversionDifference::VaultIntermediateCa,
        "mtls.backends.type",
        "Vault no longer signs each certificate, so role and commonName have no effect",
        "use builtin or provided",
    )?;
    job.warn(FIELD, "in Vault, allow these credentials to update issuer/default/sign-intermediate of the PKI engine");
    Ok(json!({"type": "Extension", "extension": {"name": "vault", "config": config}}))
}
