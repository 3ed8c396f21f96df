//! Builds the transaction that writes insights.

use std::collections::BTreeMap;

use model::kinds::dataplane_insight::DataplaneInsight;
use model::labels::NAMESPACE;
use model::{Key, Spec};
use store::{State, Txn};
use tracing::debug;

use super::{StreamInsight, presence};
use crate::settings::ActorSettings;

/// Builds the transaction that updates the insights of a batch of streams, and the presence of their Dataplanes. Streams
/// whose Dataplane was deleted are skipped.
pub(super) fn build_transaction(settings: &ActorSettings, state: &State, batch: &[StreamInsight]) -> Txn {
    let mut insights: BTreeMap<Key, (DataplaneInsight, &StreamInsight)> = BTreeMap::new();
    for connection in batch.iter().filter(|connection| state.get(&connection.id.dataplane()).is_some()) {
        let key = connection.id.insight();
        let stored = || state.get(&key).and_then(|stored| stored.spec::<DataplaneInsight>()).cloned();
        let (insight, newest) =
            insights.entry(key.clone()).or_insert_with(|| (stored().unwrap_or_default(), connection));
        connection.merge_into(insight);
        *newest = connection;
    }
    let mut txn = Txn::new();
    for (key, (insight, connection)) in insights {
        if let Some(op) = presence::change(settings, state, connection, &insight) {
            txn = txn.require_as_in(state, connection.id.dataplane());
            txn.ops.push(op);
        }
        let spec = match Spec::from_typed(insight) {
            Ok(spec) => spec,
            Err(error) => {
                debug!(proxy = %connection.id, %error, "could not encode an insight");
                continue;
            }
        };
        let stored = state.get(&key);
        if stored.is_some_and(|stored| stored.spec == spec) {
            metrics::counter!("dataplane_insight_writes", "result" => "equal").increment(1);
            continue;
        }
        let mut labels = stored.map(|stored| stored.meta.labels.clone()).unwrap_or_default();
        // Copy the Dataplane's namespace label to the insight. When a resource is synced to the global control plane, its name
        // there depends on this label. The insight and the Dataplane must get the same name, because the global control plane
        // pairs them by name.
        match state.get(&connection.id.dataplane()).and_then(|dataplane| dataplane.label(NAMESPACE)) {
            Some(namespace) => labels.insert(NAMESPACE.to_owned(), namespace.to_owned()),
            None => labels.remove(NAMESPACE),
        };
        txn = txn.require_as_in(state, key.clone());
        txn = txn.put_owned(key, labels, spec, connection.id.dataplane());
    }
    txn
}
