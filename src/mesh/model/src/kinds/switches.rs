//! Finds security settings that a switch beside them disables.

use super::mesh_external_service::{ExternalServiceTls, MeshExternalService, VerificationMode};
use super::mesh_identity::MeshIdentity;
use crate::resource::Spec;
use crate::violation::Violations;

/// The settings of a spec that would have no effect, although they look like a protection.
///
/// Only a user who writes another spec is refused for them. Stored resources, and their copies in zones, keep their effect.
pub fn check_switches(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    if let Some(tls) = spec.get::<MeshExternalService>().and_then(|service| service.tls.as_ref()) {
        violations.nest("spec.tls", check_external_tls(tls));
    }
    let vault = spec.get::<MeshIdentity>().and_then(|identity| identity.provider.as_ref()?.vault());
    let vault_tls = vault.and_then(|vault| vault.connection.server.as_ref()?.tls.as_ref());
    if vault_tls.is_some_and(|tls| tls.skip_verify == Some(true) && tls.ca_cert.is_some()) {
        let field = "spec.provider.extension.config.connection.server.tls.caCert";
        violations.add(field, "has no effect with skipVerify: remove one of them");
    }
    violations
}

fn check_external_tls(tls: &ExternalServiceTls) -> Violations {
    use VerificationMode::{SkipAll, SkipCa, SkipSan};
    let mut violations = Violations::new();
    if tls.enabled.is_none() {
        violations.add("enabled", "must be set: true to use TLS, or false to call the service in plaintext");
    }
    let Some(verification) = tls.verification.as_ref().filter(|_| tls.enabled != Some(false)) else {
        return violations;
    };
    let Some(mode @ (SkipSan | SkipCa | SkipAll)) = &verification.mode else { return violations };
    // Envoy compares no names unless it verifies the CA.
    let fields = [
        ("subjectAltNames", verification.subject_alt_names.as_ref().is_some_and(|names| !names.is_empty())),
        ("caCert", verification.ca_cert.is_some() && *mode != SkipSan),
        ("clientCert", verification.client_cert.is_some() && *mode == SkipAll),
    ];
    for (field, _) in fields.into_iter().filter(|(_, is_ignored)| *is_ignored) {
        let why = format!("has no effect with the mode {}: use the mode Secured, or remove it", mode.as_str());
        violations.add(format!("verification.{field}"), why);
    }
    violations
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::registry::{MESH_EXTERNAL_SERVICE, MESH_IDENTITY};

    fn list_fields(spec: &Spec) -> String {
        Vec::from_iter(check_switches(spec).0.iter().filter_map(|it| it.field.rsplit('.').next())).join(" ")
    }

    #[test]
    fn settings_that_a_switch_disables_are_found() {
        let pem = json!({"type": "Secret", "secretRef": {"kind": "Secret", "name": "pem"}});
        let with_mode = |mode: &str| {
            let names = json!([{"value": "bank"}]);
            json!({"enabled": true, "verification": {"mode": mode, "subjectAltNames": names, "caCert": pem, "clientCert": pem}})
        };
        let cases: [(Value, &str); 7] = [
            (json!({}), "enabled"),
            (json!({"verification": {"caCert": pem}}), "enabled"),
            (json!({"enabled": false, "verification": {"caCert": pem}}), ""),
            (with_mode("Secured"), ""),
            (with_mode("SkipSAN"), "subjectAltNames"),
            (with_mode("SkipCA"), "subjectAltNames caCert"),
            (with_mode("SkipAll"), "subjectAltNames caCert clientCert"),
        ];
        for (tls, fields) in cases {
            let spec = MESH_EXTERNAL_SERVICE.codec.admit(json!({"match": {"port": 443}, "tls": tls})).unwrap();
            assert_eq!(list_fields(&spec), fields, "{tls}");
        }
        let config = json!({"connection": {"server": {"tls": {"skipVerify": true, "caCert": pem}}}});
        let provider = json!({"type": "Extension", "extension": {"name": "vault", "config": config}});
        assert_eq!(list_fields(&(MESH_IDENTITY.codec.decode)(json!({"provider": provider})).unwrap()), "caCert");
    }
}
