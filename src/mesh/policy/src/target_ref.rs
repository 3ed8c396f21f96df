//! The precedence of target references, and the destinations that they refer to.

use model::kinds::target_ref::{BackendRef, RefKind};
use model::{Kind, Labels, registry};

/// The precedence of a kind of reference, lowest first. The numbers are those of Kuma; unknown kinds are
/// lowest.
pub fn rank(kind: &RefKind) -> u8 {
    match kind {
        RefKind::Unknown(_) => 0,
        RefKind::Mesh => 1,
        RefKind::Dataplane | RefKind::MeshGateway => 2,
        RefKind::MeshService => 5,
        RefKind::MeshExternalService => 6,
        RefKind::MeshMultiZoneService => 7,
        RefKind::MeshHttpRoute => 9,
    }
}

/// The kind of services that a reference refers to; `None` for other references.
pub fn service_kind(kind: &RefKind) -> Option<Kind> {
    match kind {
        RefKind::MeshService => Some(registry::MESH_SERVICE),
        RefKind::MeshExternalService => Some(registry::MESH_EXTERNAL_SERVICE),
        RefKind::MeshMultiZoneService => Some(registry::MESH_MULTI_ZONE_SERVICE),
        RefKind::Mesh | RefKind::Dataplane | RefKind::MeshGateway | RefKind::MeshHttpRoute | RefKind::Unknown(_) => {
            None
        }
    }
}

/// Whether `labels` has every pair of `wanted`.
pub fn includes(labels: &Labels, wanted: &Labels) -> bool {
    wanted.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// The section that a backend refers to: its section name, or its port number; empty without both.
pub fn section_of(backend: &BackendRef) -> String {
    match (backend.target.section(), backend.port) {
        (Some(name), _) => name.to_owned(),
        (None, Some(port)) if port > 0 => port.to_string(),
        (None, _) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_kinds_have_the_lowest_precedence() {
        let unknown = RefKind::from("MeshSubset");
        assert_eq!((rank(&unknown), service_kind(&unknown)), (0, None));
    }

    #[test]
    fn a_backend_names_its_section_by_name_before_port() {
        let section = |json: &str| section_of(&serde_json::from_str(json).expect("decodes"));
        assert_eq!(section(r#"{"kind":"MeshService","sectionName":"http","port":80}"#), "http");
        assert_eq!(section(r#"{"kind":"MeshService","port":80}"#), "80");
        assert_eq!(section(r#"{"kind":"MeshService"}"#), "");
    }
}
