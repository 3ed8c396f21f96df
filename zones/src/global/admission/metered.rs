//! Charges a zone of Kuma for its messages. They are compressed, so the bytes on the wire do not tell what they cost.

use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use limits::Budget;
use prost::Message;
use tonic::Status;
use tonic::codegen::http::Request;
use tonic::server::NamedService;
use tower::{Service, ServiceExt};

use super::ZoneCredential;

/// The messages of a stream, as fast as the budget allows.
pub(crate) fn messages<M: Message + 'static>(
    messages: impl Stream<Item = Result<M, Status>> + Send + Unpin + 'static,
    budget: Budget,
) -> BoxStream<'static, Result<M, Status>> {
    let next = stream::unfold((messages, budget), |(mut messages, budget)| async move {
        let message = budget.run(messages.next()).await?;
        budget.charge_bytes(message.as_ref().map_or(0, M::encoded_len));
        Some((message, (messages, budget)))
    });
    next.fuse().boxed()
}

/// A service whose calls are charged until they are answered, because the message of a unary call is decoded before its
/// method runs.
#[derive(Clone)]
pub(crate) struct Metered<S>(pub(crate) S);

impl<S: NamedService> NamedService for Metered<S> {
    const NAME: &'static str = S::NAME;
}

impl<S, B> Service<Request<B>> for Metered<S>
where
    S: Service<Request<B>, Future: Send> + Clone + Send + 'static,
    B: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, call: Request<B>) -> Self::Future {
        let budget = call.extensions().get::<ZoneCredential>().map(|zone| zone.budget.clone()).unwrap_or_default();
        let answer = self.0.clone().oneshot(call);
        Box::pin(async move { budget.run(answer).await })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn messages_count_as_they_are_unpacked() {
        let started = Instant::now();
        let unpacked = stream::repeat_with(|| Ok("a".repeat(8_000_000))).take(20);
        assert_eq!(messages(unpacked, Budget::default()).count().await, 20);
        assert_eq!(started.elapsed().as_secs(), 5, "one each second after the burst");
    }
}
