//! Which proxies of all zones run a revision of the global control plane.

use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use model::registry;
use store::{Revision, State};
use tokio::time::{Instant, sleep, timeout_at};

use crate::replicas::propagation_query::Awaited;
use crate::replicas::propagation_total::{PropagationTotal, RefusalOfZone};
use crate::settings::ApiState;
use crate::zones::ask_zone::ask;
use crate::zones::zone_question::ZoneQuestion;
use crate::zones::zone_vitals::vitals_of_all;

/// How long a zone may take to answer, beside the wait for its proxies.
const TELL_MAX: Duration = Duration::from_secs(4);

/// Pause before zones that did not answer are asked again.
const AGAIN_PAUSE: Duration = Duration::from_millis(250);

/// Which proxies of all zones run a revision, or the newest one. Returns as soon as nothing is pending or somebody
/// has rejected something, and at the latest after `wait`.
pub(crate) async fn of_all_zones(api: &ApiState, awaited: &Awaited, wait: Duration) -> PropagationTotal {
    let (keys, revision) = awaited.resolve(&*api.store);
    if !wait.is_zero() {
        let deadline = Instant::now() + wait;
        // After a timeout the current state is reported.
        drop(timeout_at(deadline, until_settled(api, revision, deadline)).await);
    }
    let (current, zones) = (api.store.snapshot().revision(), zones(&api.store.snapshot()));
    let mut answers = join_all(zones.iter().map(|zone| of_zone(api, zone, revision, Duration::ZERO))).await;
    answers.iter_mut().flatten().for_each(|total| total.impact.narrow_to(&keys));
    let vitals = vitals_of_all(api).await;
    let refused = vitals.zones.into_iter().flat_map(|(zone, vitals)| {
        vitals.refused_by_zone.into_iter().map(move |refusal| RefusalOfZone { zone: zone.clone(), refusal })
    });
    let refused = refused.filter(|it| keys.is_empty() || keys.iter().any(|key| it.refusal.resource.is(key))).collect();
    let asked = awaited.revision().unwrap_or(current);
    let mut total = PropagationTotal::of_zones(asked, current, zones.into_iter().zip(answers).collect(), refused);
    // A replica that does not answer may know of a refusal.
    total.complete &= vitals.unknown.is_empty();
    total.unknown.extend(vitals.unknown);
    total
}

pub(crate) fn zones(state: &State) -> Vec<String> {
    state.list_kind(registry::ZONE).map(|zone| zone.key.name.to_string()).collect()
}

/// Waits until all zones have answered that nothing is pending, or one that something was rejected.
async fn until_settled(api: &ApiState, revision: Option<Revision>, deadline: Instant) {
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let zones = zones(&api.store.snapshot());
        let mut answers: FuturesUnordered<_> = zones.iter().map(|zone| of_zone(api, zone, revision, left)).collect();
        let mut is_complete = true;
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(total) if total.complete => {}
                Ok(total) if total.is_settled() => return,
                Ok(_) | Err(_) => is_complete = false,
            }
        }
        if is_complete {
            return;
        }
        sleep(AGAIN_PAUSE).await;
    }
}

/// The answer of one zone, or why there is none.
pub(crate) async fn of_zone(
    api: &ApiState,
    zone: &str,
    revision: Option<Revision>,
    wait: Duration,
) -> Result<PropagationTotal, String> {
    let current = api.store.snapshot().revision();
    let asked = revision.unwrap_or(current);
    let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
    let question = ZoneQuestion::Propagation { revision: asked.0, newest: revision.is_none(), wait_ms };
    match ask(api, zone, question, wait + TELL_MAX).await {
        Ok(Some(total)) => Ok(total),
        Ok(None) => Ok(PropagationTotal::empty(asked, current)),
        Err(why) => Err(why.to_string()),
    }
}
