//! Questions to a zone that have not been answered yet.

use std::collections::BTreeMap;

use tokio::sync::oneshot;
use wire::zone_link::{Answer, Request, answer, request};

/// So many bytes of all answers that have not come completely. Configuration dumps of large meshes have some tens of
/// megabytes.
const ANSWERS_LEN_MAX: usize = 96 * 1024 * 1024;
/// So many characters of an error are kept.
const REASON_LEN_MAX: usize = 2000;

/// Why a zone did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuestionError {
    /// It is not connected to this instance, or its connection ended.
    #[error("client {0} is not connected")]
    NotConnected(String),
    /// What the zone says.
    #[error("{0}")]
    Refused(String),
}

/// Questions by id, with what came of their answers.
#[derive(Debug, Default)]
pub(super) struct Questions {
    last_id: u64,
    open: BTreeMap<u64, OpenQuestion>,
    /// Bytes of the answers in `open`.
    bytes: usize,
}

#[derive(Debug)]
struct OpenQuestion {
    answer: Vec<u8>,
    reply: oneshot::Sender<Result<Vec<u8>, QuestionError>>,
}

impl Questions {
    /// Notes a question and gives the message that asks it.
    pub(super) fn ask(
        &mut self,
        question: request::Question,
        reply: oneshot::Sender<Result<Vec<u8>, QuestionError>>,
    ) -> Request {
        // Who asked may have gone.
        self.open.retain(|_, question| !question.reply.is_closed());
        self.bytes = self.open.values().map(|question| question.answer.len()).sum();
        self.last_id += 1;
        self.open.insert(self.last_id, OpenQuestion { answer: Vec::new(), reply });
        Request { id: self.last_id, question: Some(question) }
    }

    /// Answers a question that cannot be asked.
    pub(super) fn refuse(&mut self, id: u64, why: &str) {
        self.answer(Answer { id, outcome: Some(answer::Outcome::Error(why.to_owned())) });
    }

    /// Takes a piece of an answer. One that nobody waits for any more is dropped.
    pub(super) fn answer(&mut self, Answer { id, outcome }: Answer) {
        let Some(mut question) = self.open.remove(&id) else { return };
        self.bytes -= question.answer.len();
        let outcome = match outcome {
            Some(answer::Outcome::Body(piece)) if !piece.is_empty() => {
                if self.bytes + question.answer.len() + piece.len() <= ANSWERS_LEN_MAX {
                    question.answer.extend_from_slice(&piece);
                    self.bytes += question.answer.len();
                    self.open.insert(id, question);
                    return;
                }
                Err(QuestionError::Refused(format!("answers of the zone have more than {ANSWERS_LEN_MAX} bytes")))
            }
            Some(answer::Outcome::Error(why)) => {
                Err(QuestionError::Refused(why.chars().take(REASON_LEN_MAX).collect()))
            }
            Some(answer::Outcome::Body(_)) | None => Ok(question.answer),
        };
        // Who asked may have gone.
        drop(question.reply.send(outcome));
    }
}
