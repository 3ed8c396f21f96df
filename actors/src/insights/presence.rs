//! The presence of a Dataplane whose proxy is connected. It is written with the insight, so that many proxies that start at once
//! become endpoints in few transactions, and one that reconnects in time changes nothing.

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
    let (dataplane, former) = (spec.get::<Dataplane>()?, Presence::from_dataplane(stored));
    let presence = match former {
        _ if stream.is_configured || !dataplane.is_callable() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) if stream.is_resumed => Presence::Serving,
        // It gets no configuration to acknowledge before the period ends.
        Presence::Pending if stream.is_resumed && ReconnectPeriod::find(state).is_some() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) | Presence::Pending => Presence::Pending,
    };
    let status = match deferred {
        Some(deferred) => Registration { presence, ..deferred.registration.clone() },
        None => presence.in_status_of(stored),
    };
    // After a crash, the stream of the former process can still seem open at another replica.
    let is_newest = insight.subscriptions.iter().rfind(|it| it.is_online())?.id == stream.opened.id;
    if !is_newest || !status.agent_id.is_empty() && !stream.agent_id.is_empty() && *status.agent_id != *stream.agent_id
    {
        return None;
    }
    // The results of probes are those of the former process. If this write has waited for a quorum, the instance has been
    // taking calls for a while, and keeps them.
    let is_late = deferred.is_some() && stream.is_configured;
    let has_restarted = !is_known && !stream.is_resumed && !is_late && settings.health.is_some();
    let unprobed = has_restarted.then(|| xds::health::brought(dataplane.clone(), None)).filter(|it| it != dataplane);
    if unprobed.is_none() && deferred.is_none() && presence == former {
        return None;
    }
    let (key, status) = (stored.key.clone(), Spec::from_typed(status).ok()?);
    let spec = unprobed.map_or_else(|| Ok(spec.clone()), Spec::from_typed).ok()?;
    if spec == stored.spec {
        return Some(Op::PutStatus { key, status });
    }
    let (labels, owner) = (stored.meta.labels.clone(), stored.meta.owner.clone());
    Some(Op::Put(Put { key, labels, spec, status: StatusChange::Set(status), owner, times: None }))
}
