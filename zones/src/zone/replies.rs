//! Answers requests (`Question`) from the global control plane.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use server::limits::{BlockingPool, PoolError};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, watch};
use tokio::time::Instant;
use wire::zone_link::request::Question;
use wire::zone_link::{AdminQuestion, Answer, PropagationQuestion, Request, ZoneMessage, answer, zone_message};

use super::answers::{DispatchError, ZoneAnswers};
use super::reports::ReceivedRevisions;

/// The chunk size of a response, in bytes. Responses are sent in chunks so that a long response does not delay resource changes.
const PIECE_LEN: usize = 64 * 1024;
/// The minimum time to wait for the revision that a request refers to. The revision may have been sent just before the request,
/// and may still be in transit.
const ARRIVAL_MIN: Duration = Duration::from_secs(1);

/// The thread pool that computes responses. Any API client can make the global control plane send requests to the zone, so this
/// work must not use the threads that serve proxies.
static POOL: LazyLock<BlockingPool> = LazyLock::new(|| BlockingPool::new("requests_of_global"));

/// Limits how many requests can wait at the same time for a revision to reach the proxies. Such requests can pile up, because the
/// zone is not told when the requesting API client disconnects. A client retries if its request is rejected.
static OPEN_WAITS: Semaphore = Semaphore::const_new(64);
/// Limits the concurrency of the remaining requests: those that are not limited by `OPEN_WAITS` or [`acquire_page_permit`].
static OPEN_LISTS: Semaphore = Semaphore::const_new(128);

/// Why a request could not be answered. The global control plane receives the error message.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplyError {
    #[error("the zone has too many concurrent requests for admin pages and configurations")]
    TooManyPages,
    #[error("the zone has too many open questions")]
    TooManyQuestions,
    #[error("revision {0} has not arrived in the zone")]
    RevisionMissing(u64),
    #[error("the question is empty")]
    EmptyQuestion,
    #[error("the admin page has {len} bytes, but Kuma accepts at most {max}")]
    PageTooLong { len: usize, max: usize },
    #[error(transparent)]
    Pool(#[from] PoolError),
    #[error(transparent)]
    Dispatch(#[from] DispatchError),
}

/// Waits for a permit to build and send an Envoy admin response (a page) or a proxy's configuration. Only a few permits exist.
pub(super) async fn acquire_page_permit() -> Result<SemaphorePermit<'static>, ReplyError> {
    const WAIT_MAX: Duration = Duration::from_secs(5);
    static PERMITS: Semaphore = Semaphore::const_new(8);
    let permit = tokio::time::timeout(WAIT_MAX, PERMITS.acquire()).await;
    permit.ok().and_then(Result::ok).ok_or(ReplyError::TooManyPages)
}

/// Answers a request. If the request fails, the error is sent as the response, and the connection stays open.
pub(super) async fn reply(
    answers: Arc<dyn ZoneAnswers>,
    Request { id, question }: Request,
    revisions: watch::Receiver<ReceivedRevisions>,
    outgoing: mpsc::Sender<ZoneMessage>,
) {
    let send = async |answer| outgoing.send(ZoneMessage { message: Some(zone_message::Message::Answer(answer)) }).await;
    let to_piece =
        |bytes: &[u8]| Answer { id, outcome: Some(answer::Outcome::Body(bytes.to_vec().into())), ..Answer::default() };
    let found = async {
        let place = |open: &'static Semaphore| open.try_acquire().map_err(|_| ReplyError::TooManyQuestions);
        let (key, permit) = match &question {
            Some(Question::Admin(_) | Question::Config(_)) => ("pages", acquire_page_permit().await?),
            // A traffic query spends several seconds waiting, so it must not hold one of the few permits for admin pages.
            Some(Question::Query(_)) => ("pages", place(&OPEN_LISTS)?),
            Some(Question::Propagation(asked)) if asked.wait_ms > 0 => ("lists", place(&OPEN_WAITS)?),
            Some(Question::Propagation(_) | Question::Faults(_)) | None => ("lists", place(&OPEN_LISTS)?),
        };
        let body = POOL.run_future(key, async move { compute_answer(&*answers, question, revisions).await }).await;
        Ok::<_, ReplyError>((body??, permit))
    };
    let (body, _permit) = match found.await {
        Ok(found) => found,
        Err(error) => {
            let is_unknown_question = matches!(error, ReplyError::Dispatch(DispatchError::UnknownQuestion));
            let outcome = Some(answer::Outcome::Error(error.to_string()));
            // A send error is ignored, because a closed connection needs no answer.
            return drop(send(Answer { id, outcome, is_unknown_question }).await);
        }
    };
    for piece in body.chunks(PIECE_LEN) {
        if send(to_piece(piece)).await.is_err() {
            return;
        }
    }
    drop(send(to_piece(&[])).await);
}

async fn compute_answer(
    answers: &dyn ZoneAnswers,
    question: Option<Question>,
    mut revisions: watch::Receiver<ReceivedRevisions>,
) -> Result<Vec<u8>, ReplyError> {
    let question = match question {
        Some(Question::Propagation(PropagationQuestion { revision, wait_ms, newest, filter })) => {
            let begun = Instant::now();
            let wait = Duration::from_millis(wait_ms);
            // Changes and requests have separate queues, so a request may arrive before the revision that it asks about.
            let arrived = revisions.wait_for(|revisions| revisions.newest() >= revision);
            if tokio::time::timeout(wait.max(ARRIVAL_MIN), arrived).await.is_err() {
                return Err(ReplyError::RevisionMissing(revision));
            }
            let own = if newest { None } else { revisions.borrow().own(revision) };
            let left = wait.saturating_sub(begun.elapsed());
            Question::Propagation(PropagationQuestion {
                revision: own.map_or(0, |own| own.0),
                newest: own.is_none(),
                filter,
                wait_ms: u64::try_from(left.as_millis()).unwrap_or(u64::MAX),
            })
        }
        Some(Question::Admin(AdminQuestion { page: None, .. })) | None => {
            return Err(DispatchError::UnknownQuestion.into());
        }
        Some(question) => question,
    };
    Ok(answers.answer(question).await?)
}
