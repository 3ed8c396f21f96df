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

/// A dataplane and the view of its mesh.
pub(super) struct DataplaneView {
    pub(super) mesh: Arc<MeshView>,
    pub(super) entry: Arc<DataplaneEntry>,
}

impl DataplaneView {
    /// The dataplane in the path; `not_found` is the title of the error if there is none.
    pub(super) fn find(call: &Call, state: &State, not_found: &str) -> Result<Self, Problem> {
        let key = Key::new(registry::DATAPLANE, call.param("mesh"), call.param("name"));
        if state.get(&key).is_none() {
            return Err(Problem::not_found(not_found));
        }
        let view = call.api.inspector.views.dataplane_view(state, &key);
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
