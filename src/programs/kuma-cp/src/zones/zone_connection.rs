//! The connection of this zone to its global control plane.

use std::sync::Arc;

use diagnostics::{Inspector, ZoneResponder};
use model::kinds::config::CLUSTER_ID_RECORD;
use model::{Fault, FaultReason, Key, registry};
use status::UnappliedSource;
use store::Store;
use tokio::sync::watch;
use zones::link::refused_by_zone;
use zones::zone::{GlobalStatus, ZoneSettings};

/// Keeps the connection open while this replica leads.
pub(crate) async fn run(zone: ZoneSettings, inspector: Arc<Inspector>, status: watch::Sender<GlobalStatus>) {
    let store = Arc::clone(&inspector.status.store);
    let zone = Arc::new(zone.with_membership(&store));
    Box::pin(zones::zone::run(store, zone, Arc::new(ZoneResponder(inspector)), status)).await;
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
                Some(kind) if Key::global(kind, &refused.name) == CLUSTER_ID_RECORD.key() => {
                    (zone.clone(), refused.reason)
                }
                Some(kind) => {
                    (Key::new(kind, &refused.mesh, &refused.name), format!("{by} refused it: {}", refused.reason))
                }
                None => (zone.clone(), format!("{by} refused a {}; the log has the details", refused.kind)),
            };
            Fault::new(&key, FaultReason::RefusedByZoneSync, message)
        });
        let lost = outage.map(|(since, cause)| {
            let message = format!("not connected to the global control plane since {since:.0}: {cause}");
            Fault::new(&zone, FaultReason::ZoneDisconnected, message)
        });
        refused.chain(lost).collect()
    })
}
