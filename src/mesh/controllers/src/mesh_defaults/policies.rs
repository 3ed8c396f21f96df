//! Creates the default policies of a mesh, and finds those that an import replaces.

use model::defaults::{is_default_policy, mesh_policies};
use model::kinds::mesh::Mesh;
use model::labels::{self, LabelSubject, MixedRoles, Namespace, Site};
use model::registry::{DATAPLANE, MESH};
use model::{Key, Kind, Labels, Spec};
use store::{Put, State, StatusChange};

/// The default policies of one mesh.
#[derive(Clone, Copy, Debug)]
pub struct DefaultPolicies<'a> {
    /// The name of the mesh.
    pub mesh: &'a str,
    /// The spec whose `skipCreatingInitialPolicies` leaves policies out; `None` stands for all policies.
    pub spec: Option<&'a Spec>,
    /// On Kubernetes, the namespace of the control plane. It becomes a label and a part of each name.
    pub namespace: Option<Namespace<'a>>,
}

/// The unedited default policies of a mesh that an imported mesh has replaced.
#[derive(Debug, PartialEq, Eq)]
pub enum ReplacedPolicies {
    /// They should be deleted, so that the mesh is as closed as it was before the import.
    Unused(Vec<Key>),
    /// They must stay, because the mesh has proxies that may depend on them.
    InUse(Vec<Key>),
}

impl DefaultPolicies<'_> {
    /// The writes that create them, with the labels that a user's write would get.
    ///
    /// # Errors
    /// If the labels of a policy cannot be computed.
    pub fn build(&self, site: &Site) -> Result<Vec<Put>, MixedRoles> {
        let puts = self.list().into_iter().map(|(kind, name, spec)| {
            let subject =
                LabelSubject { namespace: self.namespace, ..LabelSubject::new(kind, &spec, self.mesh, &name) };
            let labels = labels::compute(&Labels::new(), &subject, site)?;
            let owner = Some(Key::global(MESH, self.mesh));
            Ok(Put { key: self.key(kind, &name), labels, spec, status: StatusChange::Keep, owner, times: None })
        });
        puts.collect()
    }

    /// What becomes of them when an import replaces the mesh; `None` if all were edited or deleted.
    pub fn find_replaced(&self, state: &State) -> Option<ReplacedPolicies> {
        let mut keys: Vec<_> = self.list().iter().map(|(kind, name, _)| self.key(*kind, name)).collect();
        keys.retain(|key| state.get(key).is_some_and(|policy| is_default_policy(policy)));
        if keys.is_empty() {
            return None;
        }
        let has_proxies = state.in_mesh(DATAPLANE, self.mesh).next().is_some();
        Some(if has_proxies { ReplacedPolicies::InUse(keys) } else { ReplacedPolicies::Unused(keys) })
    }

    fn list(&self) -> Vec<(Kind, String, Spec)> {
        let mesh = self.spec.and_then(|spec| spec.get::<Mesh>());
        mesh_policies(self.mesh, mesh.map_or(&[][..], |mesh| mesh.skip_creating_initial_policies.as_slice()))
    }

    fn key(&self, kind: Kind, name: &str) -> Key {
        match self.namespace {
            Some(namespace) => Key::new(kind, self.mesh, &format!("{name}.{}", namespace.name)),
            None => Key::new(kind, self.mesh, name),
        }
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use serde_json::json;
    use store::Txn;

    use super::*;

    #[test]
    fn an_import_deletes_only_the_unedited_defaults_of_a_mesh_without_proxies() {
        let skipped = ["MeshTimeout", "MeshCircuitBreaker", "MeshPassthrough"];
        let spec = MESH.codec.admit(json!({"skipCreatingInitialPolicies": skipped})).unwrap();
        let system = Namespace { name: "kuma-system", is_system: true };
        for (namespace, suffix) in [(None, ""), (Some(system), ".kuma-system")] {
            let site = Site::Zone { name: "east".to_owned(), federated: false, kubernetes: namespace.is_some() };
            let defaults = DefaultPolicies { mesh: "m", spec: Some(&spec), namespace };
            let (mut state, mut puts) = (State::new(), defaults.build(&site).unwrap());
            let names: Vec<_> = puts.iter().map(|put| put.key.name.to_string()).collect();
            assert_eq!(names, [format!("mesh-retry-all-m{suffix}"), format!("mesh-scope-all-m{suffix}")]);
            assert_eq!(defaults.find_replaced(&state), None);

            puts[0].spec = puts[0].key.kind.codec.admit(json!({"targetRef": {"kind": "Mesh"}})).unwrap();
            let unedited = vec![puts[1].key.clone()];
            let txn = Txn::new().put(Key::global(MESH, "m"), Labels::new(), spec.clone());
            state.apply(&puts.into_iter().fold(txn, Txn::put_with), Timestamp::UNIX_EPOCH, 1).unwrap();
            assert_eq!(defaults.find_replaced(&state), Some(ReplacedPolicies::Unused(unedited.clone())));

            let proxy = DATAPLANE.codec.admit(json!({"networking": {"address": "10.0.0.1"}})).unwrap();
            let txn = Txn::new().put(Key::new(DATAPLANE, "m", "web"), Labels::new(), proxy);
            state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
            assert_eq!(defaults.find_replaced(&state), Some(ReplacedPolicies::InUse(unedited)));
        }
    }
}
