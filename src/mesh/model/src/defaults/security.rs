//! The defaults of an encrypted mesh: an identity for every proxy, and a permission for calls between its workloads.
//!
//! Both stand back for a MeshIdentity of a user. Its proxies get their certificates from that identity, and the default
//! permission never applies to them again: see [`SelectedProxies`](crate::kinds::mesh_identity::SelectedProxies).

use serde_json::{Value, json};

pub use crate::kinds::default_names::{
    IDENTITY_PREFIX, PERMISSION_PREFIX, is_default_identity, is_default_identity_name, is_default_permission,
};

use super::SKIP_ALL;
use crate::descriptor::Kind;
use crate::registry::{MESH_IDENTITY, MESH_TRAFFIC_PERMISSION};
use crate::resource::{Resource, Spec};

/// Kind, name and spec of both defaults, without the kinds in `skip`. [`SKIP_ALL`] stands for policies, so it leaves the identity.
pub fn list(mesh: &str, skip: &[String]) -> Vec<(Kind, String, Spec)> {
    // The default trust domain of each zone starts with the name of the mesh.
    let own_workloads = json!({"spiffeID": {"type": "Prefix", "value": format!("spiffe://{mesh}.")}});
    let permission = json!({"targetRef": {"kind": "Mesh"}, "rules": [{"default": {"allow": [own_workloads]}}]});
    let is_skipped = |kind: Kind| skip.iter().any(|name| name == kind.name || name == SKIP_ALL && kind.is_policy);
    [
        (MESH_TRAFFIC_PERMISSION, PERMISSION_PREFIX, permission),
        (MESH_IDENTITY, IDENTITY_PREFIX, build_generated_identity()),
    ]
    .into_iter()
    .filter(|(kind, ..)| !is_skipped(*kind))
    .filter_map(|(kind, prefix, raw)| Some((kind, format!("{prefix}{mesh}"), (kind.codec.decode)(raw).ok()?)))
    .collect()
}

/// The spec of a MeshIdentity that selects all proxies, and generates its CA.
pub fn build_generated_identity() -> Value {
    let bundled = json!({"autogenerate": {"enabled": true}, "insecureAllowSelfSigned": true});
    json!({"selector": {"dataplane": {"matchLabels": {}}}, "provider": {"type": "Bundled", "bundled": bundled}})
}

/// Whether a resource is one of both defaults, edited or not.
pub fn includes(resource: &Resource) -> bool {
    is_default_identity(resource) || is_default_permission(resource)
}

pub(super) fn is_unedited(resource: &Resource) -> bool {
    includes(resource) && list(&resource.key.mesh, &[]).iter().any(|(.., spec)| *spec == resource.spec)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Document, Labels};

    #[test]
    fn both_defaults_pass_admission() {
        let defaults = list("shop.eu", &[]);
        assert_eq!(defaults.len(), 2);
        for (kind, name, spec) in defaults {
            assert_eq!(kind.codec.admit(serde_json::from_str(spec.json()).unwrap()).unwrap(), spec, "{name}");
            let document = Document { mesh: "shop.eu", name: &name, labels: &Labels::new(), spec: &spec };
            assert_eq!((kind.codec.validate)(&document).to_string(), "", "{name}");
        }
    }

    #[test]
    fn skipping_all_policies_leaves_the_identity() {
        for (skipped, expected) in [
            ("*", vec![MESH_IDENTITY]),
            ("MeshTrafficPermission", vec![MESH_IDENTITY]),
            ("MeshIdentity", vec![MESH_TRAFFIC_PERMISSION]),
        ] {
            assert_eq!(Vec::from_iter(list("m", &[skipped.to_owned()]).into_iter().map(|it| it.0)), expected);
        }
    }
}
