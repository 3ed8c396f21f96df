//! Queries to a zone that have not been answered yet.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use wire::zone_link::{Answer, Request, answer, request};

/// The memory budget in bytes for one connection's answers, which are buffered until the callers collect them. All connections
/// together may use five times as much. The limit is high because Envoy config dumps in large meshes reach tens of megabytes.
const ANSWERS_LEN_MAX: usize = 40 << 20;
static MEMORY_OF_ALL_ZONES: LazyLock<Arc<Semaphore>> = LazyLock::new(|| Arc::new(Semaphore::new(5 * ANSWERS_LEN_MAX)));
/// At most this many characters of an error are kept.
const REASON_LEN_MAX: usize = 2000;

/// Why a zone did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuestionError {
    /// The zone is not connected to this instance, or its connection has ended.
    #[error("client {0} is not connected")]
    NotConnected(String),
    /// The zone answered with this error.
    #[error("{0}")]
    Refused(String),
    /// The zone does not know the question, or runs Kuma, whose protocol cannot carry it.
    #[error("{0}")]
    Unsupported(String),
}

/// An answer and its semaphore permits. The permits count the answer's size against the per-connection and process-wide memory
/// budgets.
#[derive(Debug, Default)]
pub(crate) struct CountedAnswer {
    pub(super) body: Vec<u8>,
    permits: [Option<OwnedSemaphorePermit>; 2],
}

impl CountedAnswer {
    /// Appends a piece of the answer. Returns `None` if that would exceed a memory budget.
    fn append(&mut self, piece: &[u8], connection_budget: &Arc<Semaphore>) -> Option<()> {
        for (held, budget) in self.permits.iter_mut().zip([connection_budget, &MEMORY_OF_ALL_ZONES]) {
            let permit = Arc::clone(budget).try_acquire_many_owned(piece.len().try_into().ok()?).ok()?;
            match held {
                Some(held) => held.merge(permit),
                None => *held = Some(permit),
            }
        }
        self.body.extend_from_slice(piece);
        Some(())
    }
}

/// The pending queries of one connection by ID, with the pieces of their answers that have arrived so far.
#[derive(Debug)]
pub(super) struct Questions {
    last_id: u64,
    open: BTreeMap<u64, OpenQuestion>,
    memory: Arc<Semaphore>,
}

impl Default for Questions {
    fn default() -> Self {
        Self { last_id: 0, open: BTreeMap::new(), memory: Arc::new(Semaphore::new(ANSWERS_LEN_MAX)) }
    }
}

#[derive(Debug)]
struct OpenQuestion {
    answer: CountedAnswer,
    reply: oneshot::Sender<Result<CountedAnswer, QuestionError>>,
}

impl Questions {
    /// Registers a query, and returns the request message to send to the zone.
    pub(super) fn ask(
        &mut self,
        question: request::Question,
        reply: oneshot::Sender<Result<CountedAnswer, QuestionError>>,
    ) -> Request {
        // Forget the queries whose callers have stopped waiting.
        self.open.retain(|_, question| !question.reply.is_closed());
        self.last_id += 1;
        self.open.insert(self.last_id, OpenQuestion { answer: CountedAnswer::default(), reply });
        Request { id: self.last_id, question: Some(question) }
    }

    /// Fails a query that could not be sent to the zone.
    pub(super) fn refuse(&mut self, id: u64, why: &str) {
        self.answer(Answer { id, outcome: Some(answer::Outcome::Error(why.to_owned())), ..Answer::default() });
    }

    /// Handles a piece of an answer; an empty piece is the last. Pieces that nobody waits for any more are dropped.
    pub(super) fn answer(&mut self, Answer { id, outcome, is_unknown_question }: Answer) {
        let Some(mut question) = self.open.remove(&id).filter(|question| !question.reply.is_closed()) else { return };
        let outcome = match outcome {
            Some(answer::Outcome::Body(piece)) if !piece.is_empty() => {
                if question.answer.append(&piece, &self.memory).is_some() {
                    self.open.insert(id, question);
                    return;
                }
                Err(QuestionError::Refused(format!("the pending answers of the zone exceed {ANSWERS_LEN_MAX} bytes")))
            }
            Some(answer::Outcome::Error(why)) => {
                let why = why.chars().take(REASON_LEN_MAX).collect();
                Err(if is_unknown_question { QuestionError::Unsupported(why) } else { QuestionError::Refused(why) })
            }
            Some(answer::Outcome::Body(_)) | None => Ok(question.answer),
        };
        // The caller may have stopped waiting.
        drop(question.reply.send(outcome));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unknown_question_is_unsupported() {
        let why = || "no".to_owned();
        for (is_unknown_question, expected) in
            [(true, QuestionError::Unsupported(why())), (false, QuestionError::Refused(why()))]
        {
            let mut questions = Questions::default();
            let (reply, mut answer) = oneshot::channel();
            let id = questions.ask(request::Question::Query(String::new()), reply).id;
            questions.answer(Answer { id, outcome: Some(answer::Outcome::Error(why())), is_unknown_question });
            assert_eq!(answer.try_recv().unwrap().unwrap_err(), expected);
        }
    }

    #[test]
    fn an_answer_counts_until_it_is_taken() {
        let mut questions = Questions::default();
        let mut answered = || {
            let (reply, answer) = oneshot::channel();
            let id = questions.ask(request::Question::Faults(Default::default()), reply).id;
            for len in [ANSWERS_LEN_MAX / 2 + 1, 0] {
                questions.answer(Answer {
                    id,
                    outcome: Some(answer::Outcome::Body(vec![0; len].into())),
                    ..Answer::default()
                });
            }
            answer
        };
        let mut first = answered();
        assert!(answered().try_recv().unwrap().is_err());
        assert!(first.try_recv().unwrap().is_ok());
        assert!(answered().try_recv().unwrap().is_ok());
    }
}
