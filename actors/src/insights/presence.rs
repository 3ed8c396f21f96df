//! The presence of a Dataplane whose proxy is connected. It is written with the insight, so that many proxies that start at once
//! become endpoints in few transactions, and one that reconnects in time changes nothing.

use model::Spec;
use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::dataplane_insight::DataplaneInsight;
use store::{Op, Put, State, StatusChange};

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
    let (dataplane, former) = (stored.spec::<Dataplane>()?, Presence::from_dataplane(stored));
    let presence = match former {
        _ if stream.is_configured || !dataplane.is_callable() => Presence::Serving,
        Presence::Serving | Presence::Offline(_) if stream.is_resumed => Presence::Serving,
        Presence::Serving | Presence::Offline(_) | Presence::Pending => Presence::Pending,
    };
    let status = presence.in_status_of(stored);
    // After a crash, the stream of the former process can still seem open at another replica.
    let is_newest = insight.subscriptions.iter().rfind(|it| it.is_online())?.id == stream.opened.id;
    if !is_newest || !status.agent_id.is_empty() && !stream.agent_id.is_empty() && *status.agent_id != *stream.agent_id
    {
        return None;
    }
    let written = state.get(&stream.id.insight()).and_then(|it| it.spec::<DataplaneInsight>());
    let is_known = written.is_some_and(|it| it.subscriptions.iter().any(|known| known.id == stream.opened.id));
    // The results of probes are those of the former process.
    let has_restarted = !is_known && !stream.is_resumed && settings.health.is_some();
    let unprobed = has_restarted.then(|| xds::health::brought(dataplane.clone(), None)).filter(|it| it != dataplane);
    if unprobed.is_none() && presence == former {
        return None;
    }
    let (key, status) = (stored.key.clone(), Spec::from_typed(status).ok()?);
    let Some(unprobed) = unprobed else { return Some(Op::PutStatus { key, status }) };
    let (labels, owner) = (stored.meta.labels.clone(), stored.meta.owner.clone());
    Some(Op::Put(Put {
        key,
        labels,
        spec: Spec::from_typed(unprobed).ok()?,
        status: StatusChange::Set(status),
        owner,
        times: None,
    }))
}
