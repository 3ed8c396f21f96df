//! Updates the presence (pending, serving or offline) of a Dataplane whose proxy is connected. The presence is written
//! together with the insight. Many proxies that start at once therefore become endpoints in few transactions, and a proxy
//! that reconnects in time causes no change.

use model::Spec;
use model::kinds::dataplane::{Dataplane, Presence, Registration};
use model::kinds::dataplane_insight::DataplaneInsight;
use store::{Op, Put, ReconnectPeriod, State, StatusChange};

use super::StreamInsight;
use crate::settings::ActorSettings;

/// The change of the stream's Dataplane, if it needs one. `insight` already contains the stream.
pub(super) fn change(
    settings: &ActorSettings,
    state: &State,
    stream: &StreamInsight,
    insight: &DataplaneInsight,
) -> Option<Op> {
    let stored = state.get(&stream.id.dataplane()).filter(|_| !settings.kubernetes)?;
    let written = state.get(&stream.id.insight()).and_then(|it| it.spec::<DataplaneInsight>());
    let is_known = written.is_some_and(|it| it.subscriptions.iter().any(|known| known.id == stream.opened.id));
    let deferred = stream.deferred.as_ref().filter(|deferred| !is_known && deferred.applies_to(stored));
    let spec = deferred.map_or(&stored.spec, |deferred| &deferred.spec);
    let dataplane = spec.get::<Dataplane>()?;
    let previous = Presence::from_dataplane(stored);
    let presence = match previous {
        _ if stream.is_configured || !dataplane.is_callable() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) if stream.is_resumed => Presence::Serving,
        // The proxy gets no configuration to acknowledge until the reconnect period ends.
        Presence::Pending if stream.is_resumed && ReconnectPeriod::find(state).is_some() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) | Presence::Pending => Presence::Pending,
    };
    let status = match deferred {
        Some(deferred) => Registration { presence, ..deferred.registration.clone() },
        None => presence.in_status_of(stored),
    };
    // After a crash, the stream of the previous process can still seem open at another replica.
    let is_newest = insight.subscriptions.iter().rfind(|it| it.is_online())?.id == stream.opened.id;
    if !is_newest || !status.agent_id.is_empty() && !stream.agent_id.is_empty() && *status.agent_id != *stream.agent_id
    {
        return None;
    }
    // After a restart, the stored results of probes belong to the previous process, and are reset. The exception is a write
    // that has waited for a quorum: the instance has been serving calls for a while by then, and keeps doing so.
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
        return Some(Op::PutStatus { key, status });
    }
    let labels = stored.meta.labels.clone();
    let owner = stored.meta.owner.clone();
    Some(Op::Put(Put { key, labels, spec, status: StatusChange::Set(status), owner, times: None }))
}
