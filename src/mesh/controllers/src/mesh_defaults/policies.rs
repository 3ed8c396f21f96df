//! Creates the default policies and the default identity of a mesh, and finds those that an import or another mode replaces.

use model::defaults::{is_default_policy, mesh_policies, security};
use model::kinds::mesh::{Mesh, is_encrypted};
use model::kinds::mesh_identity::SelectedProxies;
use model::labels::{self, LabelSubject, MixedRoles, Namespace, Site};
use model::registry::{DATAPLANE, MESH, MESH_IDENTITY};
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

/// The effect of a write on a Mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MeshChange {
    /// The write creates a mesh that no control plane has served.
    Created,
    Updated {
        was_encrypted: bool,
    },
    /// The write applies the export of a mesh, which brings its own policies and identities.
    Imported {
        was_encrypted: bool,
    },
}

/// The writes that must accompany a [`MeshChange`].
#[derive(Debug, Default)]
pub struct DefaultWrites {
    pub puts: Vec<Put>,
    pub deletions: Vec<Key>,
}

impl DefaultPolicies<'_> {
    /// Creates the defaults of a new mesh, with the labels that a user's write would get. Creates or deletes the default permission
    /// and identity when the mode changes.
    ///
    /// # Errors
    /// If the labels of a policy cannot be computed.
    pub fn follow(&self, change: MeshChange, state: &State, site: &Site) -> Result<DefaultWrites, MixedRoles> {
        let mut writes = DefaultWrites::default();
        if change == MeshChange::Created {
            writes.puts = self.build_puts(mesh_policies(self.mesh, self.list_skipped()), site)?;
        }
        match (change, self.spec.is_some_and(is_encrypted)) {
            (MeshChange::Created | MeshChange::Updated { was_encrypted: false }, true) => {
                writes.puts.extend(self.build_security(state, site)?);
            }
            (MeshChange::Updated { was_encrypted: true } | MeshChange::Imported { was_encrypted: true }, false) => {
                writes.deletions = self.list_unused_security(state);
            }
            _ => {}
        }
        writes.puts.retain(|put| state.get(&put.key).is_none());
        Ok(writes)
    }

    /// The default permission and identity, unless the mesh has an identity for all proxies.
    fn build_security(&self, state: &State, site: &Site) -> Result<Vec<Put>, MixedRoles> {
        let identities = state.in_mesh(MESH_IDENTITY, self.mesh).filter(|it| site.is_origin_of(&it.meta.labels));
        if SelectedProxies::default().with(identities).contains_all() {
            return Ok(Vec::new());
        }
        self.build_puts(security::list(self.mesh, self.list_skipped()), site)
    }

    /// The resources to delete from a mesh that stops being `Encrypted`: the unedited default identity and permission. If the
    /// identity was edited, both stay, because its proxies would deny all calls without the permission.
    fn list_unused_security(&self, state: &State) -> Vec<Key> {
        let keys = security::list(self.mesh, &[]).into_iter().map(|(kind, name, _)| self.key(kind, &name));
        let (unedited, edited): (Vec<_>, Vec<_>) =
            keys.filter_map(|key| state.get(&key)).partition(|it| is_default_policy(it));
        let keeps_identity = edited.iter().any(|it| it.key.kind == MESH_IDENTITY);
        // Kubernetes deletes them one by one. A proxy that has its identity and no permission would deny all calls.
        unedited.into_iter().rev().filter(|_| !keeps_identity).map(|it| it.key.clone()).collect()
    }

    fn build_puts(&self, defaults: Vec<(Kind, String, Spec)>, site: &Site) -> Result<Vec<Put>, MixedRoles> {
        let puts = defaults.into_iter().map(|(kind, name, spec)| {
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
        let permission = security::list(self.mesh, self.list_skipped()).into_iter().filter(|it| it.0.is_policy);
        let policies = mesh_policies(self.mesh, self.list_skipped()).into_iter().chain(permission);
        let mut keys: Vec<_> = policies.map(|(kind, name, _)| self.key(kind, &name)).collect();
        keys.retain(|key| state.get(key).is_some_and(|policy| is_default_policy(policy)));
        if keys.is_empty() {
            return None;
        }
        let has_proxies = state.in_mesh(DATAPLANE, self.mesh).next().is_some();
        Some(if has_proxies { ReplacedPolicies::InUse(keys) } else { ReplacedPolicies::Unused(keys) })
    }

    fn list_skipped(&self) -> &[String] {
        self.spec.and_then(|spec| spec.get::<Mesh>()).map_or(&[], |mesh| &mesh.skip_creating_initial_policies)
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
    fn only_a_new_mesh_gets_policies_and_an_import_gets_no_identity() {
        let site = Site::Zone { name: "east".to_owned(), federated: false, kubernetes: false };
        for (mode, change, expected) in [
            ("Encrypted", MeshChange::Created, 8),
            ("Plaintext", MeshChange::Created, 6),
            ("Encrypted", MeshChange::Updated { was_encrypted: false }, 2),
            ("Encrypted", MeshChange::Updated { was_encrypted: true }, 0),
            ("Encrypted", MeshChange::Imported { was_encrypted: false }, 0),
        ] {
            let spec = MESH.codec.admit(json!({"mode": mode})).unwrap();
            let defaults = DefaultPolicies { mesh: "m", spec: Some(&spec), namespace: None };
            assert_eq!(
                defaults.follow(change, &State::new(), &site).unwrap().puts.len(),
                expected,
                "{mode} {change:?}"
            );
        }
    }

    #[test]
    fn an_import_deletes_only_the_unedited_defaults_of_a_mesh_without_proxies() {
        let skipped = ["MeshTimeout", "MeshCircuitBreaker", "MeshPassthrough"];
        let spec = MESH.codec.admit(json!({"skipCreatingInitialPolicies": skipped})).unwrap();
        let system = Namespace { name: "kuma-system", is_system: true };
        for (namespace, suffix) in [(None, ""), (Some(system), ".kuma-system")] {
            let site = Site::Zone { name: "east".to_owned(), federated: false, kubernetes: namespace.is_some() };
            let defaults = DefaultPolicies { mesh: "m", spec: Some(&spec), namespace };
            let mut state = State::new();
            let mut puts = defaults.follow(MeshChange::Created, &state, &site).unwrap().puts;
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
