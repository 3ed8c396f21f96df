//! Builds the jobs of this crate, and gives each the parts that it needs.

use std::sync::Arc;

use call_stats::TrafficThresholds;
use controllers::{ControllerSettings, IndexCache};
use findings::LedgerReader;
use history::HistoryReader;
use model::labels::Site;
use status::StatusService;
use xds::ViewSettings;
use xds::view::Mode;

use crate::check::recorded::FindingReader;
use crate::check::run::Checker;
use crate::envoy_admin::client::EnvoyAdmin;
use crate::envoy_admin::pages::AdminPages;
use crate::explain::Explainer;
use crate::failover::FailoverExaminer;
use crate::machine_revocation::MachineRevoker;
use crate::neighbors::NeighborFinder;
use crate::preview::Previewer;
use crate::rollouts::RolloutObserver;
use crate::search::ResourceSearch;
use crate::traffic::cache::ProblemCache;
use crate::traffic::callers::CallerReviewer;
use crate::traffic::changes::ChangeFinder;
use crate::traffic::collect::TrafficInspector;
use crate::trial::RemedyTrial;
use crate::views::MeshViews;

/// The settings of the components whose work the inspections repeat or judge.
pub struct InspectorSettings {
    /// Settings for views of meshes, equal to those of the running control plane.
    pub view: ViewSettings,
    /// Access to Envoy's admin API; `None` if this process serves no proxies.
    pub envoy_admin: Option<Arc<dyn EnvoyAdmin>>,
    /// The settings of the leader's controllers. Without them, previews lack derived resources.
    pub controllers: Option<ControllerSettings>,
    /// When calls count as failing or slow.
    pub traffic_thresholds: TrafficThresholds,
    /// The names of services whose failed calls are only warnings.
    pub tolerated_services: Vec<String>,
}

impl InspectorSettings {
    /// The defaults of a site, without access to proxies.
    pub fn new(site: &Site) -> Self {
        let view = match site {
            Site::Global => {
                ViewSettings { zone: "".into(), mode: Mode::Global, is_standalone: false, ..ViewSettings::default() }
            }
            Site::Zone { name, kubernetes, federated } => ViewSettings {
                zone: name.as_str().into(),
                kubernetes: *kubernetes,
                is_standalone: !federated,
                ..ViewSettings::default()
            },
        };
        Self {
            view,
            envoy_admin: None,
            controllers: None,
            traffic_thresholds: TrafficThresholds::default(),
            tolerated_services: Vec::new(),
        }
    }
}

/// The jobs that inspect the resources and proxies of this control plane. Many of their methods compute for long: call or poll
/// them on a blocking thread.
pub struct Inspector {
    pub status: Arc<StatusService>,
    /// The writes of users at this control plane.
    pub history: HistoryReader,
    pub views: MeshViews,
    pub admin_pages: AdminPages,
    pub explainer: Explainer,
    pub neighbors: NeighborFinder,
    pub resources: ResourceSearch,
    pub failover: FailoverExaminer,
    pub callers: CallerReviewer,
    pub traffic: TrafficInspector,
    pub previewer: Previewer,
    pub rollouts: RolloutObserver,
    pub findings: FindingReader,
    pub checker: Arc<Checker>,
    pub(crate) revoker: MachineRevoker,
}

impl Inspector {
    pub fn new(status: Arc<StatusService>, history: HistoryReader, settings: InspectorSettings) -> Self {
        let InspectorSettings { view, envoy_admin, controllers, traffic_thresholds, tolerated_services } = settings;
        let store = || Arc::clone(&status.store);
        let site = || status.site.clone();
        let peers = || status.peers.clone();
        let calls = || status.calls.clone();
        let faults = || Arc::clone(&status.faults);
        let ledger = LedgerReader::default();
        let views = MeshViews { running: status.running.clone(), settings: Arc::new(view) };
        let explainer = Explainer {
            store: store(),
            site: site(),
            peers: peers(),
            faults: faults(),
            views: views.clone(),
            draft: None,
        };
        let failover =
            FailoverExaminer { store: store(), site: site(), peers: peers(), calls: calls(), views: views.clone() };
        let callers =
            CallerReviewer { store: store(), site: site(), peers: peers(), calls: calls(), views: views.clone() };
        let mut traffic = TrafficInspector {
            store: store(),
            site: site(),
            calls: calls(),
            ledger: ledger.clone(),
            changes: ChangeFinder { store: store(), site: site(), peers: peers(), history: history.clone() },
            callers: callers.clone(),
            explainer: explainer.clone(),
            remedies: None,
            thresholds: traffic_thresholds,
            tolerated_services,
            problem_cache: ProblemCache::default(),
        };
        let previewer = Previewer {
            store: store(),
            site: site(),
            calls: calls(),
            views: views.clone(),
            traffic: traffic.clone(),
            controllers,
            controller_index: IndexCache::default(),
        };
        traffic.remedies = Some(Arc::new(RemedyTrial { previewer: previewer.clone(), peers: peers() }));
        let rollouts = RolloutObserver {
            store: store(),
            site: site(),
            peers: peers(),
            calls: calls(),
            views: views.clone(),
            traffic: traffic.clone(),
            previewer: previewer.clone(),
        };
        let findings =
            FindingReader { store: store(), site: site(), peers: peers(), ledger, has_receivers: status.has_receivers };
        let checker = Arc::new(Checker {
            store: store(),
            site: site(),
            faults: faults(),
            propagation: status.propagation.clone(),
            traffic: traffic.clone(),
            callers: callers.clone(),
            failover: failover.clone(),
            findings: findings.clone(),
            envoy_admin: envoy_admin.clone(),
        });
        Self {
            admin_pages: AdminPages { envoy_admin, peers: peers(), streams: Arc::clone(&status.streams) },
            neighbors: NeighborFinder { store: store(), site: site(), peers: peers(), views: views.clone() },
            resources: ResourceSearch { store: store(), site: site(), running: status.running.clone() },
            revoker: MachineRevoker { store: store(), site: site() },
            status,
            history,
            views,
            explainer,
            failover,
            callers,
            traffic,
            previewer,
            rollouts,
            findings,
            checker,
        }
    }
}
