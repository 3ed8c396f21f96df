//! The connection of this zone to its global control plane.

use std::sync::Arc;

use api::{ApiState, UnappliedSource};
use model::{Key, Unapplied, UnappliedReason, registry};
use store::Store;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use zones::link::refused_by_zone;
use zones::zone::GlobalStatus;

use super::answers::ApiAnswers;
use crate::settings::Settings;

/// Keeps the connection open until `stop`. Without a global control plane, a former one is forgotten.
pub(crate) fn start(
    settings: &Settings,
    instance_id: &str,
    api: &Arc<ApiState>,
    status: watch::Sender<GlobalStatus>,
    tasks: &TaskTracker,
    stop: CancellationToken,
) {
    let Some(zone) = settings.of_zone(instance_id) else {
        tasks.spawn(zones::zone::forget_global(Arc::clone(&api.store), stop));
        return;
    };
    let zone = zone.with_membership(&api.store);
    let answers = Arc::new(ApiAnswers { api: Arc::clone(api), zone: Arc::clone(&zone.name) });
    tasks.spawn(zones::zone::run(Arc::clone(&api.store), Arc::new(zone), answers, status, stop));
}

/// Reports a lost connection, and the resources that either side refused.
pub(crate) fn unapplied(zone: &str, store: Arc<dyn Store>, status: watch::Receiver<GlobalStatus>) -> UnappliedSource {
    let zone = Key::global(registry::ZONE, zone);
    Arc::new(move || {
        let GlobalStatus { outage, refused, .. } = status.borrow().clone();
        let by_global = refused.into_iter().map(|refused| ("the global control plane", refused));
        let by_zone = refused_by_zone(&store.snapshot()).into_iter().map(|refused| ("this zone", refused));
        let refused = by_global.chain(by_zone).map(|(by, refused)| {
            // Anonymous clients can read the report, and must not learn the names of Secrets.
            let (key, message) = match registry::by_name(&refused.kind).filter(|kind| !kind.admin_only) {
                Some(kind) => {
                    (Key::new(kind, &refused.mesh, &refused.name), format!("{by} refused it: {}", refused.reason))
                }
                None => (zone.clone(), format!("{by} refused a {}; the log has the details", refused.kind)),
            };
            Unapplied::new(&key, UnappliedReason::RefusedByZoneSync, message)
        });
        let lost = outage.map(|(since, cause)| {
            let message = format!("not connected to the global control plane since {since:.0}: {cause}");
            Unapplied::new(&zone, UnappliedReason::ZoneDisconnected, message)
        });
        refused.chain(lost).collect()
    })
}
