//! Answers questions of the global control plane.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use server::limits::{BlockingPool, PoolError};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, watch};
use tokio::time::Instant;
use wire::zone_link::request::Question;
use wire::zone_link::{AdminQuestion, Answer, PropagationQuestion, Request, ZoneMessage, answer, zone_message};

use super::answers::{ZoneAnswerError, ZoneAnswers};
use super::reports::ReceivedRevisions;

/// An answer is sent in pieces of this length, so that changes do not wait for it.
const PIECE_LEN: usize = 64 * 1024;
/// The shortest wait for a revision, which may have been sent just before the question.
const ARRIVAL_MIN: Duration = Duration::from_secs(1);

/// Everybody can have the global control plane ask. So answers are computed off the threads that serve proxies.
static POOL: LazyLock<BlockingPool> = LazyLock::new(|| BlockingPool::new("requests_of_global"));

/// The zone is not told when a client has gone. A wait that is refused is asked for again.
static OPEN_WAITS: Semaphore = Semaphore::const_new(64);
static OPEN_LISTS: Semaphore = Semaphore::const_new(128);

/// Why a question has no answer. The global control plane receives the message.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplyError {
    #[error("the zone is asked for too many pages at the same time")]
    TooManyPages,
    #[error("the zone has too many open questions")]
    TooManyQuestions,
    #[error("revision {0} has not arrived in the zone")]
    RevisionMissing(u64),
    #[error("this zone does not know the question: it is older")]
    UnknownQuestion,
    #[error("the question is empty")]
    EmptyQuestion,
    #[error("the page has {len} bytes; Kuma takes no more than {max}")]
    PageTooLong { len: usize, max: usize },
    #[error(transparent)]
    Pool(#[from] PoolError),
    #[error(transparent)]
    Failed(#[from] ZoneAnswerError),
}

/// Waits until few pages and configurations are being made or sent.
pub(super) async fn turn_for_page() -> Result<SemaphorePermit<'static>, ReplyError> {
    const WAIT_MAX: Duration = Duration::from_secs(5);
    static TURNS: Semaphore = Semaphore::const_new(8);
    let turn = tokio::time::timeout(WAIT_MAX, TURNS.acquire()).await;
    turn.ok().and_then(Result::ok).ok_or(ReplyError::TooManyPages)
}

/// Answers a question. An error is sent as the answer, and the connection stays open.
pub(super) async fn reply(
    answers: Arc<dyn ZoneAnswers>,
    Request { id, question }: Request,
    revisions: watch::Receiver<ReceivedRevisions>,
    outgoing: mpsc::Sender<ZoneMessage>,
) {
    let say = async |outcome| {
        let message = zone_message::Message::Answer(Answer { id, outcome: Some(outcome) });
        outgoing.send(ZoneMessage { message: Some(message) }).await
    };
    let found = async {
        let place = |open: &'static Semaphore| open.try_acquire().map_err(|_| ReplyError::TooManyQuestions);
        let (key, turn) = match &question {
            Some(Question::Admin(_) | Question::Config(_)) => ("pages", turn_for_page().await?),
            // A query for traffic is idle for seconds, and must not keep pages waiting.
            Some(Question::Query(_)) => ("pages", place(&OPEN_LISTS)?),
            Some(Question::Propagation(asked)) if asked.wait_ms > 0 => ("lists", place(&OPEN_WAITS)?),
            Some(Question::Propagation(_) | Question::Faults(_)) | None => ("lists", place(&OPEN_LISTS)?),
        };
        let body = POOL.run_future(key, async move { find(&*answers, question, revisions).await }).await;
        Ok::<_, ReplyError>((body??, turn))
    };
    let (body, _turn) = match found.await {
        Ok(found) => found,
        // A closed connection needs no answer.
        Err(error) => return drop(say(answer::Outcome::Error(error.to_string())).await),
    };
    for piece in body.chunks(PIECE_LEN) {
        if say(answer::Outcome::Body(piece.to_vec().into())).await.is_err() {
            return;
        }
    }
    drop(say(answer::Outcome::Body(Vec::new().into())).await);
}

async fn find(
    answers: &dyn ZoneAnswers,
    question: Option<Question>,
    mut revisions: watch::Receiver<ReceivedRevisions>,
) -> Result<Vec<u8>, ReplyError> {
    let question = match question {
        Some(Question::Propagation(PropagationQuestion { revision, wait_ms, newest, filter })) => {
            let begun = Instant::now();
            let wait = Duration::from_millis(wait_ms);
            // Changes are sent in their own order: the question may be faster than what it asks about.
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
        Some(Question::Admin(AdminQuestion { page: None, .. })) | None => return Err(ReplyError::UnknownQuestion),
        Some(question) => question,
    };
    Ok(answers.answer(question).await?)
}
