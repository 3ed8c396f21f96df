//! `GET /propagation?revision=R[&wait=5s]`: which proxies run a revision. It covers the proxies of all
//! replicas, and those of all zones on a global control plane. Who does not answer is listed, and the result is
//! then never complete.

use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use model::kinds::duration::GoDuration;
use store::Revision;
use tokio::time::Instant;

use crate::control_plane::{PropagationStatus, RunningControlPlane};
use crate::replicas::propagation_query::{PropagationQuery, PropagationReport, WAIT_MAX};
use crate::replicas::propagation_total::PropagationTotal;
use crate::replicas::replica_admin::ReplicaReply;
use crate::replicas::replica_question::ReplicaQuestion;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::settings::ApiState;
use crate::zones::propagation::of_all_zones;

/// How long another replica may take to answer.
const TELL_MAX: Duration = Duration::from_secs(1);

/// Pause before a replica that did not answer is asked again.
const AGAIN_PAUSE: Duration = Duration::from_millis(250);

/// How long the client wants to wait.
fn wait(call: &Call) -> Result<Duration, Problem> {
    let Some(text) = call.query.get("wait").filter(|text| !text.is_empty()) else { return Ok(Duration::ZERO) };
    let wait: GoDuration = text.parse().map_err(|e| Problem::bad_request(format_args!("wait: {e}")))?;
    Ok(wait.to_std().min(WAIT_MAX))
}

/// The requested revision.
fn revision(call: &Call) -> Result<Option<Revision>, Problem> {
    let Some(text) = call.query.get("revision").filter(|text| !text.is_empty()) else { return Ok(None) };
    let number =
        text.parse().map_err(|_| Problem::bad_request(format_args!("revision: expected a number, got {text:?}")))?;
    Ok(Some(Revision(number)))
}

/// `GET /propagation`. Without `revision` it reports on the newest one. With `wait` it answers as soon as
/// nothing is pending or a proxy has rejected something, and at the latest after that time.
pub(crate) async fn propagation(call: Call) -> Answer {
    let (revision, wait) = (revision(&call)?, wait(&call)?);
    let newest = call.api.store.snapshot().revision();
    if let Some(revision) = revision.filter(|revision| *revision > newest && wait.is_zero()) {
        return Err(unknown(revision, newest));
    }
    let body = match (&call.api.running, &call.api.zones) {
        (Some(running), _) => of_all_replicas(&call.api, &**running, revision, wait).await,
        (None, Some(_)) => of_all_zones(&call.api, revision, wait).await,
        (None, None) => return Err(Problem::unavailable("this control plane serves no proxies")),
    };
    if body.revision > body.current {
        return Err(unknown(Revision(body.revision), Revision(body.current)));
    }
    Ok(json::response(&body))
}

/// Which proxies of all replicas run a revision, or the newest one. Returns as soon as nothing is pending or a
/// proxy has rejected something, and at the latest after `wait`.
pub(crate) async fn of_all_replicas(
    api: &ApiState,
    running: &dyn RunningControlPlane,
    revision: Option<Revision>,
    wait: Duration,
) -> PropagationTotal {
    let current = || api.store.snapshot().revision();
    let asked = PropagationQuery { revision: revision.map(|revision| revision.0), newest: current().0, wait_ms: 0 };
    if !wait.is_zero() {
        let deadline = Instant::now() + wait;
        // After a timeout the current state is reported.
        drop(tokio::time::timeout_at(deadline, until_settled(api, running, asked, deadline)).await);
    }
    let current = current();
    // All replicas are asked at about the same moment, because proxies may have moved between them during the
    // wait.
    let asked = PropagationQuery { newest: current.0, ..asked };
    let others = futures::future::join_all(others(api, asked, TELL_MAX)).await;
    let own = asked.now(running, &*api.store);
    PropagationTotal::of_replicas(revision.unwrap_or(current), current, own, others)
}

/// The reports of the other replicas, if there are any.
fn others(
    api: &ApiState,
    asked: PropagationQuery,
    patience: Duration,
) -> Vec<BoxFuture<'static, ReplicaReply<PropagationReport>>> {
    ReplicaQuestion::Propagation(asked).ask(api, patience)
}

/// Waits until the proxies of all replicas have answered, or one has rejected something. Replicas that do not
/// answer are asked again.
async fn until_settled(api: &ApiState, running: &dyn RunningControlPlane, asked: PropagationQuery, deadline: Instant) {
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let wait_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let mut answers = FuturesUnordered::<BoxFuture<'_, Option<PropagationStatus>>>::new();
        answers.push(Box::pin(async {
            asked.settled(running).await;
            Some(asked.now(running, &*api.store).propagation)
        }));
        for other in others(api, PropagationQuery { wait_ms, ..asked }, left + TELL_MAX) {
            answers.push(Box::pin(async { other.await.answer.ok().map(|told| told.propagation) }));
        }
        let mut is_silent = false;
        while let Some(answer) = answers.next().await {
            match answer {
                Some(told) if !told.rejected.is_empty() => return,
                Some(_) => {}
                None => is_silent = true,
            }
        }
        if !is_silent {
            return;
        }
        tokio::time::sleep(AGAIN_PAUSE).await;
    }
}

fn unknown(revision: Revision, newest: Revision) -> Problem {
    Problem::not_found_because(
        "Could not retrieve propagation",
        format!("revision {revision} is not known here, the newest is {newest}"),
    )
}
