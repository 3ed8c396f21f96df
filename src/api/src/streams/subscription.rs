//! What all streams share: their pace, their format, and the reasons to end.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use schemars::JsonSchema;
use serde::Serialize;
use server::limits::{AuthenticatedStream, OpenCall};
use status::Reachability;
use store::{KindFilter, Revision, Snapshot};
use tokio::time::{Instant, sleep, sleep_until};

use crate::request::call::Call;
use crate::response::errors::Problem;
use crate::response::text::EVENT_STREAM;

/// A quiet stream sends an event this often, so that its client notices a dead connection.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(2);
/// Changes within this time are sent together.
pub(super) const PACE: Duration = Duration::from_millis(100);

const STALE: &str = "this replica cannot reach its store or a majority of the replicas, so it may miss changes; \
                     use another replica, and run 'kumactl check'";

/// Why the server ends a stream. After `gone`, list again. After `unauthenticated`, sign in again. Otherwise, connect again.
#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum StreamEndReason {
    Shutdown,
    Unauthenticated,
    Stale,
    Gone,
    Failed,
}

/// The content of the last event of a stream.
#[derive(Serialize, JsonSchema)]
pub(super) struct StreamEnd {
    reason: StreamEndReason,
    /// The cause and the remedy, for people.
    message: String,
}

impl StreamEndReason {
    pub(super) fn because(self, message: impl Into<String>) -> StreamEnd {
        StreamEnd { reason: self, message: message.into() }
    }
}

/// Produces the events of one stream, each formatted by [`frame`].
pub(super) trait EventSource: Send + 'static {
    /// Waits for the next events.
    fn next(&mut self, subscription: &Subscription) -> impl Future<Output = Result<String, StreamEnd>> + Send;

    /// The last event.
    fn last(&self, end: StreamEnd) -> String;
}

/// One server-sent event.
pub(super) fn frame(event: &impl Serialize) -> String {
    format!("data: {}\n\n", serde_json::to_string(event).unwrap_or_default())
}

/// One open stream.
pub(super) struct Subscription {
    pub(super) call: Arc<Call>,
    reachability: Arc<Reachability>,
    _anonymous: Option<(OpenCall, OpenCall)>,
    /// Keeps anonymous clients from evicting the connection of a user.
    _authenticated: Option<AuthenticatedStream>,
}

impl Subscription {
    /// Fails with 429 if there are too many anonymous streams.
    pub(super) async fn open(call: Call) -> Result<Self, Problem> {
        let all = &call.api.subscriptions;
        let anonymous = call.user.is_anonymous().then(|| {
            let places = all.anonymous_by_address.open(&call.client.address().to_string()).zip(all.anonymous.open(""));
            places
                .ok_or_else(|| Problem::too_many("too many anonymous clients are watching; sign in with a user token"))
        });
        Ok(Self {
            _authenticated: anonymous.is_none().then(|| call.client.authenticated_stream()),
            _anonymous: anonymous.transpose()?,
            reachability: all.probe.subscribe(&call.api.store, model::kinds::config::CLUSTER_ID_RECORD.key()).await,
            call: Arc::new(call),
        })
    }

    /// A message if this replica may miss changes.
    pub(super) fn stale(&self) -> Option<&'static str> {
        (*self.reachability.borrow() != Some(true)).then_some(STALE)
    }

    /// Waits for a change after a revision or for the deadline, but at least for [`PACE`].
    pub(super) async fn wait(&self, after: Revision, deadline: Instant) {
        sleep(PACE).await;
        let mut feed = self.call.api.store.watch(Some(after), KindFilter::All);
        tokio::select! {
            Some(_) = feed.next() => {}
            () = sleep_until(deadline) => {}
            () = self.call.drain.closed() => {}
        }
    }

    /// The newest state, unless the stream must end.
    pub(super) fn state(&self) -> Result<Snapshot, StreamEnd> {
        if self.call.drain.closed().now_or_never().is_some() {
            return Err(StreamEndReason::Shutdown.because("this replica is shutting down"));
        }
        let state = self.call.api.store.snapshot();
        self.call
            .check_same_roles(&state)
            .map_err(|_| StreamEndReason::Gone.because("your roles have changed; list again"))?;
        let message = "the token or certificate has expired, or it or its user was revoked; sign in with a new one";
        self.call.check_credential(&state).map_err(|_| StreamEndReason::Unauthenticated.because(message))?;
        Ok(state)
    }

    /// The response. Its body is produced after the handler has returned its place in the queue.
    pub(super) fn respond(self, source: impl EventSource) -> Response {
        let events = futures::stream::unfold(Some((self, source, None)), |open| async move {
            let (subscription, mut source, sent) = open?;
            drop(sent);
            let (text, open) = match source.next(&subscription).await {
                Ok(text) => {
                    let unsent = subscription.call.client.reserve(text.len());
                    (text, Some((subscription, source, unsent)))
                }
                Err(end) => (source.last(end), None),
            };
            Some((Ok::<_, Infallible>(text), open))
        });
        // The second header turns off the buffer of nginx.
        let headers = [("content-type", EVENT_STREAM), ("x-accel-buffering", "no")];
        (headers, Body::from_stream(futures::StreamExt::fuse(events))).into_response()
    }
}
