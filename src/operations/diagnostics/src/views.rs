//! The views of meshes that inspections read.

use std::sync::Arc;

use model::Key;
use status::RunningControlPlane;
use store::State;
use xds::{MeshView, ViewSettings};

/// Provides the view of a mesh at a state of the store.
#[derive(Clone)]
pub struct MeshViews {
    /// `None` if this process serves no proxies.
    pub(crate) running: Option<Arc<dyn RunningControlPlane>>,
    /// Equal to the settings of the running control plane.
    pub settings: Arc<ViewSettings>,
}

impl MeshViews {
    /// The view with a dataplane. The one that proxies are served from lacks a dataplane whose host name is not resolved.
    pub fn dataplane_view(&self, state: &State, Key { mesh, name, .. }: &Key) -> Arc<MeshView> {
        let view = self.mesh_view(state, mesh);
        let view = if view.dataplane(name).is_some() { view } else { self.build_view(state, mesh) };
        Arc::clone(view.for_proxy(name))
    }

    /// The view of a mesh: the one that proxies are served from, with the changes that it lacks of this state; otherwise a new one.
    pub(crate) fn mesh_view(&self, state: &State, mesh: &str) -> Arc<MeshView> {
        let state = &state.in_effect();
        let served = self.running.as_ref().and_then(|running| running.view(mesh));
        let current = served.and_then(|(view, revision)| {
            let missed = state.since(revision.min(state.revision()))?;
            Some(missed.fold(view, |view, batch| Arc::new(view.fold(&batch.changes).0)))
        });
        current.unwrap_or_else(|| self.build_view(state, mesh))
    }

    fn build_view(&self, state: &State, mesh: &str) -> Arc<MeshView> {
        let state = state.in_effect();
        let resources = state.iter().filter(|resource| MeshView::holds(mesh, &resource.key));
        Arc::new(MeshView::build(mesh, resources, &self.settings))
    }
}
