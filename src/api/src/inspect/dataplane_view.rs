//! A dataplane and the view of its mesh.

use std::sync::Arc;

use model::kinds::dataplane::Dataplane;
use model::{Key, Kind, Kri, Resource, registry};
use policy::{ProxySubject, Rules, Shadow};
use store::State;
use xds::MeshView;
use xds::view::DataplaneEntry;

use crate::request::call::Call;
use crate::response::errors::Problem;
use crate::settings::ApiState;

/// A dataplane and the view of its mesh.
pub(super) struct DataplaneView {
    pub(super) mesh: Arc<MeshView>,
    pub(super) entry: Arc<DataplaneEntry>,
}

impl DataplaneView {
    /// The dataplane in the path; `not_found` is the title of the error if there is none.
    pub(super) fn of(call: &Call, state: &State, not_found: &str) -> Result<Self, Problem> {
        let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
        Self::find(&call.api, state, &key, not_found)
    }

    /// The dataplane with this key.
    pub(super) fn find(api: &ApiState, state: &State, key: &Key, not_found: &str) -> Result<Self, Problem> {
        if state.get(key).is_none() {
            return Err(Problem::not_found(not_found));
        }
        let view = view(api, state, key);
        let entry = view.dataplane(&key.name).cloned();
        let entry = entry.ok_or_else(|| Problem::internal(not_found, "the dataplane cannot be read"))?;
        Ok(Self { mesh: view, entry })
    }

    /// The rules that policies of a kind produce for the dataplane; `None` without such policies.
    pub(super) fn rules(&self, kind: Kind) -> Option<Rules> {
        Some(self.mesh.policies().rules_for(kind)?.rules(&self.entry.subject, Shadow::Excluded))
    }

    pub(super) fn resource(&self) -> &Resource {
        &self.entry.resource
    }

    pub(super) fn dataplane(&self) -> &Dataplane {
        &self.entry.spec
    }

    /// The fields of the dataplane that policies are matched against.
    pub(super) fn subject(&self) -> &ProxySubject {
        &self.entry.subject
    }

    pub(super) fn kri(&self) -> Kri {
        Kri::from_resource(&self.entry.resource)
    }
}

/// The view with a dataplane. The one that proxies are served from lacks a dataplane whose host name is not resolved.
pub(crate) fn view(api: &ApiState, state: &State, Key { mesh, name, .. }: &Key) -> Arc<MeshView> {
    let view = mesh_view(api, state, mesh);
    if view.dataplane(name).is_some() { view } else { new_view(api, state, mesh) }
}

/// The view of a mesh: the one that proxies are served from, with the changes that it lacks of this state; otherwise a new one.
pub(crate) fn mesh_view(api: &ApiState, state: &State, mesh: &str) -> Arc<MeshView> {
    let served = api.running.as_ref().and_then(|running| running.view(mesh));
    let current = served.and_then(|(view, revision)| {
        let missed = state.since(revision.min(state.revision()))?;
        Some(missed.fold(view, |view, batch| Arc::new(view.fold(&batch.changes).0)))
    });
    current.unwrap_or_else(|| new_view(api, state, mesh))
}

fn new_view(api: &ApiState, state: &State, mesh: &str) -> Arc<MeshView> {
    let of_mesh = state.iter().filter(|resource| MeshView::holds(mesh, &resource.key));
    Arc::new(MeshView::build(mesh, of_mesh, &api.view_settings))
}
