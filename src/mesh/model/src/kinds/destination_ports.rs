//! The ports of destinations and their TLS server names.

use super::mesh_external_service::MeshExternalService;
use super::mesh_multi_zone_service::MeshMultiZoneService;
use super::mesh_service::MeshService;
use crate::codec::Document;
use crate::descriptor::Kind;
use crate::identifiers::kri::Kri;
use crate::identifiers::sni::{SniError, server_name};
use crate::key::Key;
use crate::resource::{Resource, Spec};
use crate::violation::{Violations, shortened};

/// Maximum number of ports of a service or Dataplane. Each is a listener and a cluster in every proxy that can reach it.
pub const PORTS_MAX: usize = 256;

/// Maximum length of the name of a port, in bytes. It is a part of the names of hundreds of statistics in these proxies.
pub const PORT_NAME_LEN_MAX: usize = 253;

/// Checks the number and the names of the ports in the list at `path`.
pub(crate) fn check<'a>(violations: &mut Violations, path: &str, names: impl ExactSizeIterator<Item = &'a str>) {
    if names.len() > PORTS_MAX {
        violations.add(path, format!("must have at most {PORTS_MAX} items"));
    }
    for (i, name) in names.enumerate() {
        if name.len() > PORT_NAME_LEN_MAX {
            violations
                .add(format!("{path}[{i}].name"), format!("must not be longer than {PORT_NAME_LEN_MAX} characters"));
        } else if !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
            // Envoy quotes the name in its messages, which say what it has rejected.
            violations.add(format!("{path}[{i}].name"), "must contain only letters, digits, '.', '_' and '-'");
        }
    }
}

/// The server name of a destination's port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortSni {
    /// Number of the port.
    pub port: u32,
    /// Its section: name, else number.
    pub section: String,
    /// The server name, or what is wrong with it.
    pub sni: Result<String, SniError>,
}

/// The ports of a destination: number and section. Empty for other kinds.
pub fn sections(spec: &Spec) -> Vec<(u32, String)> {
    if let Some(service) = spec.get::<MeshService>() {
        service.ports.iter().map(|port| (port.number(), port.section_name())).collect()
    } else if let Some(service) = spec.get::<MeshMultiZoneService>() {
        service.ports.iter().map(|port| (port.number(), port.section_name())).collect()
    } else if let Some(service) = spec.get::<MeshExternalService>() {
        vec![(service.matched.number(), service.section_name())]
    } else {
        Vec::new()
    }
}

/// The server names of a destination by port. Empty for other kinds.
pub fn list_server_names(resource: &Resource) -> Vec<PortSni> {
    if !resource.key.kind.is_destination {
        return Vec::new();
    }
    name_sections(&Kri::from_resource(resource), &resource.spec)
}

fn name_sections(kri: &Kri, spec: &Spec) -> Vec<PortSni> {
    let mut names: Vec<_> = sections(spec)
        .into_iter()
        .map(|(port, section)| {
            let sni = server_name(&kri.with_section(&section));
            PortSni { port, section, sni }
        })
        .collect();
    names.sort_by_key(|name| name.port);
    names
}

/// The warnings that a write of a destination with bad server names returns.
pub fn warnings(kind: Kind, document: &Document<'_>) -> Vec<String> {
    let kri = Kri::new(&Key::new(kind, document.mesh, document.name), document.labels);
    let mut warnings = Vec::new();
    for PortSni { section, sni, .. } in name_sections(&kri, document.spec) {
        for problem in sni.err().into_iter().flat_map(|error| error.0) {
            warnings.push(shortened(format!("Invalid {kind} SNI (port {section:?}): {problem}. This is deprecated.")));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::meta::Labels;
    use crate::registry;

    #[test]
    fn writes_of_bad_names_are_warned_of() {
        let kind = registry::MESH_EXTERNAL_SERVICE;
        let spec = kind.codec.admit(json!({"match": {"port": 80}})).expect("admitted");
        let labels = Labels::from([("kuma.io/display-name".to_owned(), "a.b".to_owned())]);
        let document = Document { mesh: "default", name: "a.b", labels: &labels, spec: &spec };
        let warnings = (kind.codec.warn)(&document);
        assert_eq!(warnings.len(), 1);
        let expected = "Invalid MeshExternalService SNI (port \"80\"): name \"a.b\" does not conform to RFC 1123: ";
        assert!(warnings[0].starts_with(expected) && warnings[0].ends_with(". This is deprecated."), "{warnings:?}");
    }

    #[test]
    fn a_port_name_cannot_pass_for_a_message() {
        for (name, is_valid) in
            [("", true), ("My_port.v-1", true), ("a: cannot bind", false), ("a:", false), ("a\n", false)]
        {
            let mut violations = Violations::new();
            check(&mut violations, "ports", [name].into_iter());
            assert_eq!(violations.is_empty(), is_valid, "{name:?}");
        }
    }
}
