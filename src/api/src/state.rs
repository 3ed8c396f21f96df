//! What all requests share: the settings, the services that compute the answers, and the limits.

pub(crate) mod preview;
pub(crate) mod queues;
mod subscriptions;

use std::sync::Arc;

use diagnostics::{Inspector, InspectorSettings};
use history::HistoryReader;
use join_server::JoinService;
use status::StatusService;
use store::Store;

use self::preview::PreviewSettings;
use self::queues::Queues;
use self::subscriptions::Subscriptions;
use crate::settings::Settings;

/// The settings of the API, and the services behind it.
#[derive(Clone)]
pub struct ApiState {
    pub store: Arc<dyn Store>,
    pub settings: Settings,
    /// What is in effect, and the connections to replicas and zones.
    pub status: Arc<StatusService>,
    /// Explanations, configurations, traffic, previews and the history.
    pub inspector: Arc<Inspector>,
    /// What previews need to repeat the work of other components.
    pub preview: PreviewSettings,
    /// Join tokens, and the machines and zones that have joined.
    pub joining: Arc<JoinService>,
    pub(crate) queues: Queues,
    pub(crate) subscriptions: Subscriptions,
}

impl ApiState {
    /// The API with nothing but a store.
    pub fn new(store: Arc<dyn Store>, settings: Settings) -> Self {
        Self::with_status(Arc::new(StatusService::new(settings.new_components(store))), settings)
    }

    /// The API for the store and the components of `status`, which are from [`Settings::new_components`].
    pub fn with_status(status: Arc<StatusService>, settings: Settings) -> Self {
        let inspection = InspectorSettings::new(&status.site);
        Self::with_inspection(status, inspection, settings)
    }

    /// Like [`Self::with_status`], but inspections have these settings instead of the defaults.
    pub fn with_inspection(status: Arc<StatusService>, inspection: InspectorSettings, settings: Settings) -> Self {
        let store = Arc::clone(&status.store);
        let history = HistoryReader::new(Arc::clone(&store), settings.read_only);
        Self {
            inspector: Arc::new(Inspector::new(Arc::clone(&status), history, inspection)),
            joining: Arc::new(JoinService::new(
                Arc::clone(&store),
                settings.site.zone(),
                Arc::clone(&status.faults.refused_joins),
            )),
            store,
            settings,
            status,
            preview: PreviewSettings::default(),
            queues: Queues::default(),
            subscriptions: Subscriptions::default(),
        }
    }
}
