//! Builds the transaction that writes insights.

use std::collections::BTreeMap;
use std::time::Duration;

use model::Spec;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::labels::NAMESPACE;
use store::{Op, State, Txn};
use tracing::debug;

use super::staleness::{self, GroupFacts, Staleness};
use super::{StreamInsight, presence};
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// The transaction for a batch of streams.
pub(super) struct InsightWrite {
    pub(super) txn: Txn,
    /// The streams as they are after the commit, each with the time after which it must be compared again.
    pub(super) streams: Vec<(StreamInsight, Option<Duration>)>,
}

/// Builds the transaction that updates the stale insights of a batch of streams, and the presence of their Dataplanes. Streams
/// whose Dataplane was deleted are skipped.
pub(super) fn build_transaction(
    settings: &ActorSettings,
    state: &State,
    batch: &[StreamInsight],
    group: GroupFacts,
) -> InsightWrite {
    let mut updates = BTreeMap::<ProxyId, (DataplaneInsight, Option<Op>)>::new();
    let mut streams = Vec::new();
    for mut stream in batch.iter().cloned() {
        if state.get(&stream.id.dataplane()).is_none() {
            streams.push((stream, None));
            continue;
        }
        let stored = state.get(&stream.id.insight()).map(|it| &**it);
        // The batch can have an earlier stream of the same proxy.
        let earlier = updates.get(&stream.id).map(|(insight, _)| insight);
        let mut insight = earlier.or_else(|| stored?.spec::<DataplaneInsight>()).cloned().unwrap_or_default();
        if !stream.is_registered {
            stream.continue_subscription(&insight);
        }
        if group.reconnect_period.is_some() {
            // The store ignores a write that changes nothing, and the leader needs one to see that the proxy is connected.
            stream.generation = stream.find_in(&insight).map_or(0, |own| own.generation.wrapping_add(1));
        }
        stream.merge_into(&mut insight);
        let presence = presence::change(settings, state, &stream, &insight);
        let is_forced = earlier.is_some() || presence.is_some() || stream.disconnect_time.is_some();
        let mut recheck_after = None;
        let staleness = if is_forced { Staleness::Stale } else { staleness::compare(&stream, stored, group) };
        match staleness {
            Staleness::Stale => drop(updates.insert(stream.id.clone(), (insight, presence))),
            Staleness::CurrentFor(time) => recheck_after = Some(time),
            Staleness::Current => {}
        }
        stream.is_registered = true;
        streams.push((stream, recheck_after));
    }
    let mut txn = Txn::new();
    for (id, (insight, presence)) in updates {
        if let Some(op) = presence {
            txn = txn.require_as_in(state, id.dataplane());
            txn.ops.push(op);
        }
        txn = put_insight(txn, state, &id, insight);
    }
    InsightWrite { txn, streams }
}

fn put_insight(txn: Txn, state: &State, id: &ProxyId, insight: DataplaneInsight) -> Txn {
    let spec = match Spec::from_typed(insight) {
        Ok(spec) => spec,
        Err(error) => {
            debug!(proxy = %id, %error, "could not encode an insight");
            return txn;
        }
    };
    let stored = state.get(&id.insight());
    if stored.is_some_and(|stored| stored.spec == spec) {
        metrics::counter!("dataplane_insight_writes", "result" => "equal").increment(1);
        return txn;
    }
    let mut labels = stored.map(|stored| stored.meta.labels.clone()).unwrap_or_default();
    // Copy the Dataplane's namespace label to the insight. When a resource is synced to the global control plane, its name
    // there depends on this label. The insight and the Dataplane must get the same name, because the global control plane
    // pairs them by name.
    match state.get(&id.dataplane()).and_then(|dataplane| dataplane.label(NAMESPACE)) {
        Some(namespace) => labels.insert(NAMESPACE.to_owned(), namespace.to_owned()),
        None => labels.remove(NAMESPACE),
    };
    txn.require_as_in(state, id.insight()).put_owned(id.insight(), labels, spec, id.dataplane())
}
