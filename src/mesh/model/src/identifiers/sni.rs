//! TLS server names of destinations: `sni.<short>.<mesh>[.<zone>[.<namespace>]].<name>.<section>`.

use crate::identifiers::kri::Kri;
use crate::identifiers::names::{DNS_NAME_LEN_MAX, dns_1123_label};

/// Why a port of a destination has no valid server name: all problems, in Kuma's words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.join("; "))]
pub struct SniError(pub Vec<String>);

/// The server name of a port of a destination. Both sides of a zone border compute the same one.
///
/// # Errors
/// When the kind is no destination, a part is missing or no DNS label, or the name is too long.
pub fn server_name(kri: &Kri) -> Result<String, SniError> {
    if !kri.kind.is_destination {
        return Err(SniError(vec![format!("{} has no SNI", kri.kind)]));
    }
    if kri.mesh.is_empty() || kri.name.is_empty() || kri.section.is_empty() {
        return Err(SniError(vec!["mesh, name and sectionName must be non-empty".to_owned()]));
    }
    let mut problems = Vec::new();
    let mut check = |field: &str, value: &str| {
        let messages = dns_1123_label(value);
        if !messages.is_empty() {
            problems.push(format!("{field} {value:?} does not conform to RFC 1123: {}", messages.join(", ")));
        }
    };
    check("mesh", &kri.mesh);
    check("name", &kri.name);
    if !kri.zone.is_empty() {
        check("zone", &kri.zone);
        if !kri.namespace.is_empty() {
            check("namespace", &kri.namespace);
        }
    }
    let section = dns_1123_label(&kri.section);
    if !section.is_empty() {
        problems.push(section.join(", "));
    }
    let name = joined(kri);
    if name.len() > DNS_NAME_LEN_MAX {
        problems.push(format!("computed SNI is {} characters which exceeds the DNS hostname limit (253)", name.len()));
    }
    if problems.is_empty() { Ok(name) } else { Err(SniError(problems)) }
}

/// The parts of the server name, joined. Without a zone the namespace is left out too.
fn joined(kri: &Kri) -> String {
    let mut parts = vec!["sni", kri.kind.short, &kri.mesh];
    if !kri.zone.is_empty() {
        parts.push(&kri.zone);
        if !kri.namespace.is_empty() {
            parts.push(&kri.namespace);
        }
    }
    parts.extend([&*kri.name, &*kri.section]);
    parts.join(".")
}

/// Whether a server name is that of a MeshExternalService.
pub fn is_external(server_name: &str) -> bool {
    server_name.starts_with("sni.extsvc.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kri(text: &str) -> Kri {
        text.parse().expect("an identifier")
    }

    #[test]
    fn server_names_follow_identifiers() {
        for (identifier, expected) in [
            ("kri_msvc_default_east_demo_backend_http", "sni.msvc.default.east.demo.backend.http"),
            ("kri_msvc_default_east__backend_80", "sni.msvc.default.east.backend.80"),
            ("kri_mzsvc_default___backend_80", "sni.mzsvc.default.backend.80"),
            ("kri_extsvc_default__demo_httpbin_443", "sni.extsvc.default.httpbin.443"),
        ] {
            assert_eq!(server_name(&kri(identifier)), Ok(expected.to_owned()));
        }
    }

    #[test]
    fn names_that_tls_cannot_carry_are_explained() {
        assert_eq!(
            server_name(&kri("kri_msvc____backend_80")),
            Err(SniError(vec!["mesh, name and sectionName must be non-empty".to_owned()]))
        );
        assert_eq!(
            server_name(&kri("kri_dp_default___web_80")),
            Err(SniError(vec!["Dataplane has no SNI".to_owned()]))
        );
        let problems = server_name(&kri("kri_msvc_default___back.end_HTTP")).expect_err("two bad parts").0;
        assert!(problems[0].starts_with(r#"name "back.end" does not conform to RFC 1123: "#), "{problems:?}");
        assert_eq!(problems.len(), 2);
    }
}
