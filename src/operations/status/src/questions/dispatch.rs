//! Passes a received question to its handler.

use std::convert::Infallible;

use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::Value;
use zones::zone::{DispatchError, ZoneAnswerError};

use super::question::Question;
use super::wire;

/// A received question. The first handler whose type has its name and its fields gets it.
pub struct Dispatcher<'a> {
    message: String,
    name: Option<String>,
    answer: Option<BoxFuture<'a, Result<Value, ZoneAnswerError>>>,
}

impl<'a> Dispatcher<'a> {
    pub(crate) fn new(message: String) -> Self {
        Self { name: wire::read_name(&message), message, answer: None }
    }

    /// Adds a handler that cannot fail.
    #[must_use]
    pub fn on<Q, F>(self, handler: impl FnOnce(Q) -> F) -> Self
    where
        Q: Question,
        F: Future<Output = Q::Answer> + Send + 'a,
    {
        self.try_on(|question: Q| handler(question).map(Ok::<_, Infallible>))
    }

    /// Adds a handler. Its error is sent instead of an answer.
    #[must_use]
    pub fn try_on<Q, F, E>(mut self, handler: impl FnOnce(Q) -> F) -> Self
    where
        Q: Question,
        F: Future<Output = Result<Q::Answer, E>> + Send + 'a,
        E: Into<ZoneAnswerError> + 'a,
    {
        if self.answer.is_none()
            && self.name.as_deref() == Some(Q::NAME)
            && let Some(question) = wire::decode(&self.message)
        {
            let answer = handler(question).map(|answer| Ok(serde_json::to_value(answer.map_err(Into::into)?)?));
            self.answer = Some(answer.boxed());
        }
        self
    }

    /// Runs the handler.
    pub(crate) async fn finish(self) -> Result<Value, DispatchError> {
        self.answer.ok_or(DispatchError::UnknownQuestion)?.await.map_err(DispatchError::Failed)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;
    use crate::{ProxyConfigQuestion, ZoneFaultsQuestion};

    #[test]
    fn only_a_handler_with_the_name_and_the_fields_answers() {
        let answer = |message: &str| {
            let dispatcher = Dispatcher::new(message.to_owned())
                .try_on(|_: ZoneFaultsQuestion| ready(Err("not now")))
                .on(|question: ProxyConfigQuestion| ready(question.mesh));
            dispatcher.finish().now_or_never().unwrap().map_or_else(|error| error.to_string(), |it| it.to_string())
        };
        assert_eq!(answer(r#"{"config":{"mesh":"m","dataplane":"d","shadow":true,"diff":true}}"#), r#""m""#);
        assert_eq!(answer(r#""faults""#), "not now");
        for message in [r#"{"config":{"mesh":"m"}}"#, r#""config""#, r#""newer""#, "{}", "", "[1]"] {
            assert_eq!(answer(message), "this zone does not know the question: upgrade it", "{message}");
        }
    }
}
