//! Which proxies of all zones run a revision of the global control plane.

use std::time::Duration;

use api_types::{PropagationTotal, RefusalOfZone, UnreachablePeer};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use store::Revision;
use tokio::time::{Instant, sleep, timeout_at};

use super::impact;
use super::own::{Awaited, RETRY_PAUSE};
use super::total::sum_zones;
use crate::questions::filter::StatusFilter;
use crate::questions::zone_questions::ZonePropagationQuestion;
use crate::service::StatusService;

/// Returns as soon as nothing is pending or something was rejected, and at the latest after `wait`.
pub(super) async fn collect(
    status: &StatusService,
    awaited: &Awaited,
    wait: Duration,
    filter: Option<StatusFilter>,
) -> PropagationTotal {
    let (keys, revision) = awaited.resolve(&*status.store);
    if !wait.is_zero() {
        let deadline = Instant::now() + wait;
        // After a timeout the current state is reported.
        drop(timeout_at(deadline, settle(status, revision, deadline)).await);
    }
    let current = status.store.snapshot().revision();
    let zones = status.zone_names(&status.store.snapshot());
    let question = ZonePropagationQuestion { filter, ..new_question(status, revision, Duration::ZERO) };
    let mut reports = status.ask_zones(zones, &question).await;
    // For a client that waits, a zone of Kuma is as unknown as one that is offline.
    for peer in &mut reports.unreachable {
        if let UnreachablePeer::Zone { unsupported, .. } = peer {
            *unsupported = false;
        }
    }
    reports.answers.values_mut().flatten().for_each(|total| impact::narrow_to(&mut total.impact, &keys));
    let vitals = status.collect_zone_vitals().await;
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
async fn settle(status: &StatusService, revision: Option<Revision>, deadline: Instant) {
    loop {
        let question = new_question(status, revision, deadline.saturating_duration_since(Instant::now()));
        let zones = status.zone_names(&status.store.snapshot());
        let mut answers: FuturesUnordered<_> = zones.iter().map(|zone| status.ask_zone(zone, &question)).collect();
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

/// Without a revision, it asks for the newest configuration.
pub(crate) fn new_question(
    status: &StatusService,
    revision: Option<Revision>,
    wait: Duration,
) -> ZonePropagationQuestion {
    ZonePropagationQuestion {
        revision: revision.unwrap_or_else(|| status.store.snapshot().revision()).0,
        newest: revision.is_none(),
        filter: None,
        wait_ms: u64::try_from(wait.as_millis()).unwrap_or(u64::MAX),
    }
}
