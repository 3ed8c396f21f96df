//! Which proxies of all zones run a revision of the global control plane.

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::{PropagationTotal, RefusalOfZone, UnreachablePeer};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use store::Revision;
use tokio::time::{Instant, sleep, timeout_at};

use super::awaited::Awaited;
use super::impact;
use super::own::{PropagationCollector, RETRY_PAUSE};
use super::total::sum_zones;
use crate::questions::filter::StatusFilter;
use crate::questions::zone_questions::ZonePropagationQuestion;

/// Returns as soon as nothing is pending or something was rejected, and at the latest after `wait`.
pub(super) async fn collect(
    collector: &PropagationCollector,
    awaited: &Awaited,
    wait: Duration,
    filter: Option<StatusFilter>,
) -> PropagationTotal {
    let (keys, revisions) = awaited.resolve(&*collector.store);
    if !wait.is_zero() {
        let deadline = Instant::now() + wait;
        // After a timeout the current state is reported.
        drop(timeout_at(deadline, settle(collector, &revisions, deadline)).await);
    }
    let current = collector.store.snapshot().revision();
    let zones = collector.peers.zone_names(&collector.store.snapshot());
    let question = ZonePropagationQuestion { filter, ..new_question(collector, &revisions, Duration::ZERO) };
    let mut reports = collector.peers.ask_zones(zones, &question).await;
    // For a client that waits, a zone of Kuma is as unknown as one that is offline.
    for peer in &mut reports.unreachable {
        if let UnreachablePeer::Zone { unsupported, .. } = peer {
            *unsupported = false;
        }
    }
    reports.answers.values_mut().flatten().for_each(|total| impact::narrow_to(&mut total.impact, &keys));
    let vitals = collector.peers.collect_zone_vitals().await;
    let refused = vitals.answers.into_iter().flat_map(|(zone, vitals)| {
        vitals.refused_by_zone.into_iter().map(move |refusal| RefusalOfZone { zone: zone.clone(), refusal })
    });
    let refused = refused.filter(|it| keys.is_empty() || keys.iter().any(|key| it.refusal.resource.is(key))).collect();
    let mut total = sum_zones(awaited.revision().unwrap_or(current), current, reports, refused);
    // A replica that does not answer may know of a refusal.
    total.complete &= vitals.unreachable.is_empty();
    total.unknown.extend(vitals.unreachable);
    total
}

/// Waits until all zones have answered that nothing is pending, or one that something was rejected.
async fn settle(collector: &PropagationCollector, revisions: &BTreeSet<Revision>, deadline: Instant) {
    loop {
        let question = new_question(collector, revisions, deadline.saturating_duration_since(Instant::now()));
        let zones = collector.peers.zone_names(&collector.store.snapshot());
        let mut answers: FuturesUnordered<_> =
            zones.iter().map(|zone| collector.peers.ask_zone(zone, &question)).collect();
        let mut is_complete = true;
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(Some(total)) if total.is_rejected() => return,
                Ok(total) => is_complete &= total.is_none_or(|total| total.complete),
                Err(_) => is_complete = false,
            }
        }
        if is_complete {
            return;
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// A zone is asked about one revision, or else about the newest configuration.
pub(crate) fn new_question(
    collector: &PropagationCollector,
    revisions: &BTreeSet<Revision>,
    wait: Duration,
) -> ZonePropagationQuestion {
    ZonePropagationQuestion {
        revision: revisions.last().copied().unwrap_or_else(|| collector.store.snapshot().revision()).0,
        newest: revisions.len() != 1,
        filter: None,
        wait_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
    }
}
