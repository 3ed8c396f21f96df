//! `GET /_live`: tells a browser when to ask again for what it shows.
//!
//! Connections and rejections of proxies reach all replicas and the global control plane at once, in insights. Acknowledgements
//! and the cause of a rejection are not stored. Both follow a change closely, so the stream repeats its signal after a change,
//! with pauses that double.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{CONFIG, DATAPLANE_INSIGHT, ZONE_INSIGHT};
use model::{Change, Resource};
use schemars::JsonSchema;
use serde::Serialize;
use serde_with::skip_serializing_none;
use store::Revision;
use tokio::time::Instant;

use super::subscription::{EventSource, HEARTBEAT, PACE, StreamEnd, Subscription, frame};
use crate::request::call::Call;
use crate::request::routes::Answer;

/// The longest pause between repeated signals.
const REPEAT_PAUSE_MAX: Duration = Duration::from_secs(60);
/// A stream that opens within this time after a change repeats its signal too.
const RECENT_CHANGE: Duration = Duration::from_secs(4);

/// What has changed since the previous event.
#[skip_serializing_none]
#[derive(Default, Serialize, JsonSchema)]
pub(crate) struct LiveEvent {
    /// The newest revision of this replica.
    revision: u64,
    /// The changed kinds, as far as the user may read them.
    kinds: BTreeSet<&'static str>,
    /// Grows when proxies in any zone may have connected, disconnected, acknowledged or rejected something.
    proxies: u64,
    /// Anything may have changed: this is the first event, or the client has read too slowly.
    reload: bool,
    /// Present while the answers of this replica may be outdated, with the cause.
    stale: Option<&'static str>,
    end: Option<StreamEnd>,
}

pub(crate) async fn live(call: Call) -> Answer {
    Ok(Subscription::open(call).await?.respond(LiveSource::default()))
}

#[derive(Default)]
struct LiveSource {
    /// The revision of the previous event.
    sent: Option<Revision>,
    proxies: u64,
    /// When `proxies` grows next without a change, and the pause before that.
    repeat: Option<(Instant, Duration)>,
}

impl EventSource for LiveSource {
    async fn next(&mut self, subscription: &Subscription) -> Result<String, StreamEnd> {
        if let Some(sent) = self.sent {
            let heartbeat = Instant::now() + HEARTBEAT;
            subscription.wait(sent, self.repeat.map_or(heartbeat, |(at, _)| at.min(heartbeat))).await;
        }
        let state = subscription.state()?;
        let batches = self.sent.replace(state.revision()).and_then(|sent| state.since(sent));
        let reload = batches.is_none();
        let mut kinds = BTreeSet::new();
        let mut has_activity = false;
        for change in batches.into_iter().flatten().flat_map(|batch| &batch.changes) {
            if change.before.iter().chain(&change.after).any(|version| subscription.call.permissions.may_read(version))
            {
                kinds.insert(change.key.kind.name);
            }
            has_activity |= affects_proxies(change);
        }
        // A page that opens just after a change must see its acknowledgements too.
        let has_recent_change = || state.recent_batches().next().is_some_and(|batch| is_recent(batch.at));
        self.count(has_activity || reload && has_recent_change());
        Ok(frame(&LiveEvent { kinds, reload, stale: subscription.stale(), ..self.heartbeat() }))
    }

    fn last(&self, end: StreamEnd) -> String {
        frame(&LiveEvent { end: Some(end), ..self.heartbeat() })
    }
}

impl LiveSource {
    fn heartbeat(&self) -> LiveEvent {
        LiveEvent { revision: self.sent.unwrap_or_default().0, proxies: self.proxies, ..LiveEvent::default() }
    }

    fn count(&mut self, has_activity: bool) {
        let now = Instant::now();
        let due = self.repeat.take_if(|(at, _)| *at <= now);
        self.proxies += u64::from(due.is_some() || has_activity);
        let pause = if has_activity { Some(PACE) } else { due.map(|(_, pause)| 2 * pause) };
        if let Some(pause) = pause.filter(|pause| *pause <= REPEAT_PAUSE_MAX) {
            self.repeat = Some((now + pause, pause));
        }
    }
}

fn is_recent(at: model::Timestamp) -> bool {
    clock::now().duration_since(at).unsigned_abs() < RECENT_CHANGE
}

/// Whether answers of proxies may follow a change.
fn affects_proxies(change: &Change) -> bool {
    if change.key.kind != DATAPLANE_INSIGHT {
        return ![CONFIG, ZONE_INSIGHT].contains(&change.key.kind);
    }
    let summary = |insight: Option<&Arc<Resource>>| {
        let stream = insight?.spec::<DataplaneInsight>()?.subscriptions.last()?;
        let total = stream.status.as_ref().and_then(|status| status.total).unwrap_or_default();
        Some((stream.connect_time.map(|at| at.0), stream.is_online(), total.responses_rejected))
    };
    summary(change.before.as_ref()) != summary(change.after.as_ref())
}
