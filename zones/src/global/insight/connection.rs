//! Records the start, the progress and the end of a zone's connection in its ZoneInsight.

use std::sync::Arc;

use model::kinds::zone_insight::{KdsSubscription, ZoneInsight};
use model::registry::ZONE_INSIGHT;
use store::{KindFilter, Store};

use super::open_entry::OpenEntry;
use super::writes::{InsightError, close, edit_with_retries};
use crate::global::subscription::Subscription;

/// Records a new connection, and creates the Zone if it does not exist. The caller must call [`OpenEntry::keep`] as soon as
/// the setup of the connection can no longer be cancelled.
pub(crate) async fn record_connect(
    store: &Arc<dyn Store>,
    zone: &str,
    subscription: &mut Subscription,
    kept: usize,
) -> Result<OpenEntry, InsightError> {
    let opened = subscription.clone();
    let id = subscription.id().to_owned();
    let close = move |insight: &mut ZoneInsight| {
        for own in insight.subscriptions.iter_mut().filter(|own| own.id == id && own.is_online()) {
            own.disconnect_time = Some(clock::now().into());
        }
    };
    let entry = OpenEntry::write(store, zone, move |insight| opened.apply_to(insight, kept), close).await?;
    subscription.mark_written();
    Ok(entry)
}

/// Writes the current state of a connection to the ZoneInsight. Does nothing if the Zone resource was deleted.
pub(crate) async fn update(
    store: &dyn Store,
    zone: &str,
    subscription: &mut Subscription,
    kept: usize,
) -> Result<(), InsightError> {
    const ROUNDS_MAX: usize = 10;
    edit_with_retries(store, zone, ROUNDS_MAX, |insight| subscription.apply_to(insight, kept)).await?;
    subscription.mark_written();
    Ok(())
}

/// Records that a connection has ended, if the ZoneInsight still lists it.
pub(crate) async fn record_disconnect(
    store: Arc<dyn Store>,
    zone: Arc<str>,
    mut subscription: Subscription,
    kept: usize,
) {
    subscription.close(clock::now());
    let change = |insight: &mut ZoneInsight| {
        if insight.subscriptions.iter().any(|shown| shown.id == subscription.id()) {
            subscription.apply_to(insight, kept);
        }
    };
    close(&*store, &zone, change).await;
}

/// Waits until a newer connection of the zone, to any global instance, has replaced the connection with the ID `subscription`.
pub(crate) async fn until_replaced(store: &dyn Store, zone: &str, subscription: &str) {
    let mut changes = store.watch(None, KindFilter::Only(vec![ZONE_INSIGHT]));
    let is_replaced = |last: &KdsSubscription| last.id != subscription && last.is_online();
    while changes.next().await.is_some() {
        let state = store.snapshot();
        let insight: Option<&ZoneInsight> = state.spec(&ZoneInsight::key(zone));
        if insight.and_then(ZoneInsight::last_subscription).is_some_and(is_replaced) {
            return;
        }
    }
    // The store has stopped, so the control plane is shutting down.
    std::future::pending().await
}
