//! `GET /propagation`: whether a write is in effect. It covers the proxies of all replicas, and those of all zones on
//! a global control plane. Who does not answer is listed, and the result is then never complete.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use model::{Key, registry};
use store::Revision;
use tokio::time::{Instant, timeout_at};

use crate::control_plane::RunningControlPlane;
use crate::replicas::joining_endpoints::until_joined;
use crate::replicas::propagation_query::{Awaited, PropagationQuery, PropagationReport, WAIT_MAX, until_revision};
use crate::replicas::propagation_total::PropagationTotal;
use crate::replicas::replica_admin::ReplicaReply;
use crate::replicas::replica_question::ReplicaQuestion;
use crate::request::call::Call;
use crate::request::question_timeout::with_timeout;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::settings::ApiState;
use crate::status::replicas::REPLICA_TIMEOUT;
use crate::status::written;
use crate::zones::propagation::of_all_zones;

const TITLE: &str = "Could not retrieve propagation";

/// Pause before a replica that did not answer is asked again.
const AGAIN_PAUSE: Duration = Duration::from_millis(250);

/// The write that the client asks about: by `revision`, or by `type`, `mesh` and `name`.
async fn awaited(call: &Call) -> Result<Awaited, Problem> {
    let param = |name| call.query.non_empty(name);
    if let Some(text) = param("revision") {
        let invalid = |_| Problem::bad_request(format_args!("revision: expected a number, got {text:?}"));
        return Ok(Awaited::Revision(Revision(text.parse().map_err(invalid)?)));
    }
    let Some(kind) = param("type") else { return Ok(Awaited::Newest) };
    let kind = registry::by_name(kind).filter(|kind| crate::meta::served().any(|served| served == *kind));
    let kind = kind.ok_or_else(|| Problem::bad_request("type: expected a type of resource, such as MeshTimeout"))?;
    call.may_access(kind)?;
    let key = Key::new(kind, param("mesh").unwrap_or_default(), param("name").unwrap_or_default());
    // Another replica, or `kubectl`, may have stored the write.
    let store = &call.api.store;
    let state = store.consistent_for(&key).await.map_err(|error| Problem::from_read(&error))?;
    if state.get(&key).is_none() && !store.ignored().iter().any(|ignored| ignored.key == key) {
        return Err(Problem::not_found_because(TITLE, format!("{key} does not exist")));
    }
    let revision = written::last_change(&state, &key, state.revision()).map_or(state.revision(), |(at, _)| at);
    Ok(Awaited::Resource(key, revision))
}

/// `GET /propagation`. Without a revision or resource it reports on the newest configuration. With `wait` it answers as
/// soon as nothing is pending or a proxy has rejected something, and at the latest after that time.
pub(crate) async fn propagation(call: Call) -> Answer {
    let (api, deadline) = (&call.api, Instant::now() + call.query.duration("wait")?.unwrap_or_default().min(WAIT_MAX));
    let mut awaited = awaited(&call).await?;
    let has_joined = timeout_at(deadline, until_joined(api, &mut awaited)).await.is_ok();
    if let Some(revision) = awaited.revision()
        && timeout_at(deadline, until_revision(&*api.store, revision)).await.is_err()
    {
        let newest = api.store.snapshot().revision();
        let why = format!("revision {revision} is not known here, the newest is {newest}");
        return Err(Problem::not_found_because(TITLE, why));
    }
    let wait = deadline.saturating_duration_since(Instant::now());
    let timeout = call.query.duration("timeout")?.map(|timeout| timeout.saturating_add(wait));
    let mut total = with_timeout(timeout, of_everybody(api, &awaited, wait)).await?;
    total.propagation.folded &= has_joined;
    total.complete &= has_joined && (awaited == Awaited::Newest || total.impact.is_applied());
    if call.query.get("proxies") != Some("true") {
        total.propagation.acknowledged_by.clear();
    }
    if !total.propagation.rejected.is_empty() {
        let (keys, _) = awaited.resolve(&*api.store);
        for proxy in total.propagation.rejected.iter_mut().filter(|it| !keys.is_empty() && !it.origins.is_empty()) {
            proxy.other_cause = !proxy.origins.iter().any(|origin| keys.iter().any(|key| origin.is(key)));
        }
    }
    Ok(json::response(&total))
}

/// Asks all replicas, or on a global control plane all zones.
pub(crate) async fn of_everybody(
    api: &ApiState,
    awaited: &Awaited,
    wait: Duration,
) -> Result<PropagationTotal, Problem> {
    match (&api.running, &api.zones) {
        (Some(running), _) => Ok(of_all_replicas(api, &**running, awaited, wait).await),
        (None, Some(_)) => Ok(of_all_zones(api, awaited, wait).await),
        (None, None) => Err(Problem::unavailable("this control plane serves no proxies")),
    }
}

/// Which proxies of all replicas run a write. Returns as soon as nothing is pending or a proxy has rejected something,
/// and at the latest after `wait`.
pub(crate) async fn of_all_replicas(
    api: &ApiState,
    running: &dyn RunningControlPlane,
    awaited: &Awaited,
    wait: Duration,
) -> PropagationTotal {
    if !wait.is_zero() {
        // After a timeout the current state is reported.
        is_settled(api, running, awaited, wait).await;
    }
    // All replicas are asked again at the same time, because proxies may have moved between them during the wait.
    let query = PropagationQuery { with_impact: true, ..PropagationQuery::new(&*api.store, awaited) };
    let (current, others) = (Revision(query.newest), others(api, &query));
    let (others, own) = futures::join!(join_all(others), query.answer(api, running));
    PropagationTotal::of_replicas(awaited.revision().unwrap_or(current), current, own, others)
}

/// The reports of the other replicas, if there are any.
fn others(api: &ApiState, query: &PropagationQuery) -> Vec<BoxFuture<'static, ReplicaReply<PropagationReport>>> {
    let timeout = Duration::from_millis(query.wait_ms) + REPLICA_TIMEOUT;
    ReplicaQuestion::Propagation(PropagationQuery { position: api.store.position(), ..query.clone() }).ask(api, timeout)
}

/// Waits until the proxies of all replicas have answered, or one has rejected something. Returns whether that happened in
/// time. Replicas that do not answer are asked again.
pub(crate) async fn is_settled(
    api: &ApiState,
    running: &dyn RunningControlPlane,
    awaited: &Awaited,
    wait: Duration,
) -> bool {
    let (deadline, mut query) = (Instant::now() + wait, PropagationQuery::new(&*api.store, awaited));
    let settled = async {
        loop {
            // Longer than the own deadline, so that a replica answers in time only if it is settled.
            let left = deadline.saturating_duration_since(Instant::now()) + AGAIN_PAUSE;
            query.wait_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
            let mut reports = FuturesUnordered::new();
            reports.push(query.clone().answer(api, running).map(Some).boxed());
            for reply in others(api, &query) {
                reports.push(reply.map(|reply| reply.answer.ok()).boxed());
            }
            let mut all_answered = true;
            while let Some(report) = reports.next().await {
                match report {
                    Some(report) if !report.propagation.rejected.is_empty() => return,
                    Some(_) => {}
                    None => all_answered = false,
                }
            }
            if all_answered {
                return;
            }
            tokio::time::sleep(AGAIN_PAUSE).await;
        }
    };
    timeout_at(deadline, settled).await.is_ok()
}
