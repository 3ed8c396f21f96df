//! The input of all inspections: the store, the views of meshes, and the proxies.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

use api_types::TrafficProblem;
use call_stats::TrafficThresholds;
use controllers::{ControllerSettings, IndexCache};
use findings::LedgerReader;
use history::HistoryReader;
use model::Key;
use model::labels::Site;
use status::StatusService;
use store::State;
use xds::view::Mode;
use xds::{MeshView, ViewSettings};

use crate::envoy_admin::client::EnvoyAdmin;

/// Why the answer of a zone lacks the other zones.
pub const ONLY_GLOBAL: &str = "only the global control plane can ask other zones; use it for the whole answer";

/// Inspects the resources and proxies of this control plane. Many of its methods compute for long: call or poll them on a
/// blocking thread.
#[derive(Clone)]
pub struct Inspector {
    pub status: Arc<StatusService>,
    /// Settings for views of meshes, equal to those of the running control plane.
    pub view_settings: Arc<ViewSettings>,
    /// Access to Envoy's admin API; `None` if this process serves no proxies.
    pub envoy_admin: Option<Arc<dyn EnvoyAdmin>>,
    /// The settings of the leader's controllers. Without them, previews lack derived resources.
    pub controllers: Option<ControllerSettings>,
    /// Shared with the controllers while this replica leads.
    pub controller_index: IndexCache,
    /// The writes of users at this control plane.
    pub history: HistoryReader,
    /// When calls count as failing or slow.
    pub traffic_thresholds: TrafficThresholds,
    /// The names of services whose failed calls are only warnings.
    pub tolerated_services: Vec<String>,
    /// The stored findings of this control plane.
    pub ledger: LedgerReader,
    pub(crate) problem_cache: ProblemCache,
}

impl Inspector {
    /// An inspector with default settings, which cannot reach proxies.
    pub fn new(status: Arc<StatusService>, history: HistoryReader) -> Self {
        let view_settings = match &status.site {
            Site::Global => ViewSettings { zone: "".into(), mode: Mode::Global, ..ViewSettings::default() },
            Site::Zone { name, kubernetes, .. } => {
                ViewSettings { zone: name.as_str().into(), kubernetes: *kubernetes, ..ViewSettings::default() }
            }
        };
        Self {
            status,
            view_settings: Arc::new(view_settings),
            envoy_admin: None,
            controllers: None,
            controller_index: IndexCache::default(),
            history,
            traffic_thresholds: TrafficThresholds::default(),
            tolerated_services: Vec::new(),
            ledger: LedgerReader::default(),
            problem_cache: ProblemCache::default(),
        }
    }

    /// The view with a dataplane. The one that proxies are served from lacks a dataplane whose host name is not resolved.
    pub fn dataplane_view(&self, state: &State, Key { mesh, name, .. }: &Key) -> Arc<MeshView> {
        let view = self.mesh_view(state, mesh);
        let view = if view.dataplane(name).is_some() { view } else { self.build_view(state, mesh) };
        Arc::clone(view.for_proxy(name))
    }

    /// The view of a mesh: the one that proxies are served from, with the changes that it lacks of this state; otherwise a new one.
    pub(crate) fn mesh_view(&self, state: &State, mesh: &str) -> Arc<MeshView> {
        let state = &state.in_effect();
        let served = self.status.running.as_ref().and_then(|running| running.view(mesh));
        let current = served.and_then(|(view, revision)| {
            let missed = state.since(revision.min(state.revision()))?;
            Some(missed.fold(view, |view, batch| Arc::new(view.fold(&batch.changes).0)))
        });
        current.unwrap_or_else(|| self.build_view(state, mesh))
    }

    fn build_view(&self, state: &State, mesh: &str) -> Arc<MeshView> {
        let state = state.in_effect();
        let resources = state.iter().filter(|resource| MeshView::holds(mesh, &resource.key));
        Arc::new(MeshView::build(mesh, resources, &self.view_settings))
    }
}

type CachedProblems = BTreeMap<String, (Instant, Arc<[TrafficProblem]>)>;

/// The problems of the calls in each mesh, and when they were found. Their evaluation reads the tables of all replicas, so
/// requests that follow each other share one result. Clones share it too.
#[derive(Clone, Default)]
pub(crate) struct ProblemCache(Arc<Mutex<CachedProblems>>);

impl ProblemCache {
    const LIFETIME: Duration = Duration::from_secs(2);

    /// Drops the results that have expired.
    pub(crate) fn lock(&self) -> MutexGuard<'_, CachedProblems> {
        let mut meshes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        meshes.retain(|_, (time, _)| time.elapsed() < Self::LIFETIME);
        meshes
    }
}
