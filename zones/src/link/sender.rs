//! The control plane that sent the received changes. The sender's role decides which copies are accepted.

use std::sync::Arc;

use controllers::mesh_defaults::list_user_contents;
use model::kinds::references::is_stored_secret;
use model::labels::{ORIGIN, ORIGIN_GLOBAL};
use model::registry::{DATAPLANE, MESH, SECRET, ZONE};
use model::{Key, Resource};
use store::{Put, State, StatusChange};

use crate::flow::{self, BadCopyName, Refused, ResourceCopy};

/// The control plane whose changes an inbox receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sender {
    /// The global control plane. `term` is the leadership term of the receiving replica, which is the zone's leader.
    Global { term: u64 },
    /// A zone.
    Zone { name: Arc<str> },
}

impl Sender {
    /// The name of the zone; `None` for the global control plane.
    pub(super) fn zone(&self) -> Option<&str> {
        match self {
            Self::Global { .. } => None,
            Self::Zone { name } => Some(name),
        }
    }

    /// Validates a copy that would replace `stored` in `state`, and returns it in the form in which it is stored.
    pub(super) fn accept(
        &self,
        copy: ResourceCopy,
        stored: Option<&Resource>,
        state: &State,
    ) -> Result<ResourceCopy, Refused> {
        match self {
            Self::Global { .. } => flow::from_global(&copy, stored).map(|()| copy),
            Self::Zone { name } => {
                let copy = flow::from_zone(copy, name, stored)?;
                if stored.is_none() {
                    flow::check_other_meshes(&copy.key, &copy.labels, state)?;
                }
                let zones = || state.list_kind(ZONE).map(|zone| &*zone.key.name);
                let exists = |kind, name: &str| state.get(&Key::global(kind, name)).is_some();
                flow::check_identities(&copy.key.mesh, &copy.spec, name, exists)
                    .into_result()
                    .map_err(Refused::Invalid)?;
                match flow::looks_like_zone(&copy, name, zones()) {
                    Some(other) => Err(BadCopyName::OfZone(other.to_owned()).into()),
                    None => Ok(copy),
                }
            }
        }
    }

    /// Whether the sender owns a stored resource, and may therefore change or delete it.
    pub(super) fn governs(&self, stored: &Resource) -> bool {
        match self {
            Self::Global { .. } => flow::is_governed_by_global(stored),
            Self::Zone { name } => flow::is_governed_by_zone(stored, name),
        }
    }

    /// The reason to keep a resource that the sender has deleted or no longer sends; `None` if the local copy can be deleted
    /// too.
    ///
    /// Only meshes are ever kept, because deleting a mesh also deletes the zone's signing keys and policies in that mesh. A mesh
    /// is kept in these cases:
    ///
    /// - The mesh has proxies in this zone. The global control plane may not know about these proxies.
    /// - The mesh was created in this zone before it was federated, and users have written resources in it. Nobody has asked to
    ///   delete these.
    /// - The mesh has Secrets that were stored in this zone. A user who deletes the mesh on the global control plane cannot see
    ///   these Secrets, and may not have permission to delete Secrets.
    pub(super) fn reason_to_keep(&self, state: &State, stored: &Resource) -> Option<&'static str> {
        let mesh = Some(&stored.key.name).filter(|_| stored.key.kind == MESH)?;
        if state.in_mesh(DATAPLANE, mesh).next().is_some() {
            return Some(
                "the mesh has proxies in this zone, but the global control plane does not send it: create it there \
                 without the label kuma.io/kds-sync. To delete it, delete its proxies first",
            );
        }
        if stored.label(ORIGIN) != Some(ORIGIN_GLOBAL) && list_user_contents(state, mesh).any(|it| !self.governs(it)) {
            return Some(
                "the mesh was created in this zone and has resources of users, but the global control plane does not send \
                 it: apply the output of `kumactl export` there. To delete it, create and delete it there",
            );
        }
        let is_of_zone = |secret| !self.governs(secret) && is_stored_secret(secret);
        state.in_mesh(SECRET, mesh).map(Arc::as_ref).any(is_of_zone).then_some(
            "the mesh is not deleted, because it has Secrets that were stored in this zone: delete them, \
             then create and delete the mesh again on the global control plane",
        )
    }

    pub(super) fn put(&self, copy: ResourceCopy) -> Put {
        Put {
            key: copy.key,
            labels: copy.labels,
            spec: copy.spec,
            status: copy.status.map_or(StatusChange::Keep, StatusChange::Set),
            owner: self.zone().map(|zone| Key::global(ZONE, zone)),
            times: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use model::labels::DISPLAY_NAME;
    use model::names::synced_name;
    use model::registry::MESH_SERVICE;
    use model::{Labels, Timestamp};
    use serde_json::json;
    use store::Txn;

    use super::*;

    #[test]
    fn a_zone_takes_no_name_of_another_mesh() {
        let copy = |mesh, zone| ResourceCopy {
            key: Key::new(MESH_SERVICE, mesh, &synced_name(mesh, "pay", &[zone])),
            labels: [(DISPLAY_NAME.to_owned(), "pay".to_owned())].into(),
            spec: MESH_SERVICE.codec.admit(json!({})).unwrap(),
            status: None,
        };
        let mut state = State::new();
        let of_east = copy("default", "east");
        let mesh = Txn::new().put(Key::global(MESH, "default"), Labels::new(), MESH.codec.admit(json!({})).unwrap());
        state.apply(&mesh.put(of_east.key, of_east.labels, of_east.spec), Timestamp::UNIX_EPOCH, 1).unwrap();
        let refusal = |mesh| Sender::Zone { name: "west".into() }.accept(copy(mesh, "west"), None, &state).err();
        assert_eq!([refusal("default"), refusal("other")], [None, None]);
        // These mesh names cause hash collisions with the mesh `default`. In the first mesh, the service of zone west gets the
        // same synced name as a global service `pay` in `default`. In the second mesh, it gets the same synced name as the
        // service of zone east.
        for mesh in ["acqjpja8u53bbsilb5v0gauzphai055az4vyac55g", "abe1o5bm2mla5s0iaq5jyanqeea6z6cbu2obaals3"] {
            assert_eq!(refusal(mesh), Some(BadCopyName::OfMesh("default".to_owned()).into()));
        }
    }
}
