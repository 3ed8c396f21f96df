//! Updates the presence (pending, serving or offline) of a Dataplane whose proxy is connected. The presence is written together
//! with the insight, in batches. Many proxies that start at once therefore become endpoints in only a few transactions. A proxy
//! that reconnects before it is marked offline causes no change of its presence.

use model::Spec;
use model::kinds::dataplane::{Dataplane, Presence, Registration};
use model::kinds::dataplane_insight::DataplaneInsight;
use store::{Op, Put, ReconnectPeriod, State, StatusChange};

use super::StreamInsight;
use crate::settings::ActorSettings;

/// The operation that updates the stream's Dataplane; `None` if no update is needed. The stream must already be merged into
/// `insight`.
pub(super) fn change(
    settings: &ActorSettings,
    state: &State,
    stream: &StreamInsight,
    insight: &DataplaneInsight,
) -> Option<Op> {
    let stored = state.get(&stream.id.dataplane()).filter(|_| !settings.is_pod(&stream.id))?;
    let written = state.get(&stream.id.insight()).and_then(|it| it.spec::<DataplaneInsight>());
    // A write whose result was unknown may have been committed.
    let was_committed = !stream.is_resumed && written.is_some_and(|it| stream.find_in(it).is_some());
    let is_known = stream.is_registered || was_committed;
    let deferred = stream.deferred.as_ref().filter(|deferred| !is_known && deferred.applies_to(stored));
    let spec = deferred.map_or(&stored.spec, |deferred| &deferred.spec);
    let dataplane = spec.get::<Dataplane>()?;
    let previous = Presence::from_dataplane(stored);
    let presence = match previous {
        _ if stream.is_configured || !dataplane.is_callable() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) if stream.is_resumed => Presence::Serving,
        // After the store is restored from a backup, running proxies get no configuration until the `ReconnectPeriod` ends.
        // Such a proxy has nothing to acknowledge, so it would otherwise stay pending for the whole period.
        Presence::Pending if stream.is_resumed && ReconnectPeriod::find(state).is_some() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) | Presence::Pending => Presence::Pending,
    };
    let status = match deferred {
        Some(deferred) => Registration { presence, ..deferred.registration.clone() },
        None => presence.in_status_of(stored),
    };
    // Only the newest open stream may change the Dataplane. After a proxy crashes, the stream of its previous process can still
    // seem open at another replica.
    let is_newest = insight.subscriptions.iter().rfind(|it| it.is_online())?.id == stream.opened.id;
    if !is_newest || !status.agent_id.is_empty() && !stream.agent_id.is_empty() && *status.agent_id != *stream.agent_id
    {
        return None;
    }
    // Reset the stored probe results after a proxy restarts, because they describe its previous process. Skip the reset if this
    // write is late because the store had no quorum. The instance is already serving calls by then, and a reset would take it
    // out of service.
    let is_late = deferred.is_some() && stream.is_configured;
    let has_restarted = !is_known && !stream.is_resumed && !is_late && settings.health.is_some();
    let unprobed = has_restarted.then(|| xds::health::brought(dataplane.clone(), None)).filter(|it| it != dataplane);
    if unprobed.is_none() && deferred.is_none() && presence == previous {
        return None;
    }
    let key = stored.key.clone();
    let status = Spec::from_typed(status).ok()?;
    let spec = unprobed.map_or_else(|| Ok(spec.clone()), Spec::from_typed).ok()?;
    if spec == stored.spec {
        return (stored.status.as_ref() != Some(&status)).then_some(Op::PutStatus { key, status });
    }
    let labels = stored.meta.labels.clone();
    let owner = stored.meta.owner.clone();
    Some(Op::Put(Put { key, labels, spec, status: StatusChange::Set(status), owner, times: None }))
}
