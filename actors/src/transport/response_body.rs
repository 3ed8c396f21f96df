//! The outgoing half of a proxy's stream. A response is encoded only when the connection is ready to send it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::stream::{Once, StreamExt, once};
use hyper::body::{Body, Frame};
use server::http::ConnectionDrain;
use server::limits::FirstMessageError;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::Status;
use xds::session::DeltaResponse;

use super::compress::{ResponseEncoding, compress};
use super::encode::Encoder;
use crate::permits::Permit;
use crate::when_woken::WhenWoken;

/// Truncates the message of a gRPC status. The message may quote a long request, and stays in memory until the proxy reads it.
pub(crate) fn short_status(status: Status) -> Status {
    let message = model::shortened(status.message().to_owned());
    if message == status.message() { status } else { Status::new(status.code(), message) }
}

/// The gRPC status for a client that did not deliver its first message. Either the read timed out, or the server evicted the
/// client to make room for newer unauthenticated clients.
pub(crate) fn unauthenticated(why: FirstMessageError) -> Status {
    match why {
        FirstMessageError::Timeout(_) => Status::deadline_exceeded(why.to_string()),
        FirstMessageError::Evicted => Status::resource_exhausted(why.to_string()),
    }
}

/// A message on the stream.
#[derive(Debug)]
pub(crate) enum Outgoing {
    /// A response, the time when it was queued, and a permit that is held until the response is written.
    Response(DeltaResponse, Instant, Option<Permit>),
    /// A complete, encoded gRPC message.
    Encoded(Bytes),
    /// The end of the stream, with the reason.
    End(Status),
}

/// The sending side of a stream's outgoing queue. Messages are boxed to save memory, because even an empty Tokio channel
/// allocates space for 32 messages.
pub(crate) type OutgoingSender = mpsc::Sender<Box<Outgoing>>;

/// The body of the HTTP response of one stream.
pub(crate) struct OutgoingBody {
    responses: mpsc::Receiver<Box<Outgoing>>,
    control_plane: Arc<str>,
    encoding: ResponseEncoding,
    /// The unwritten rest of the current response.
    current: Option<(Encoder, Option<Permit>)>,
    /// Fires when the server closes the connection to move the proxy to another replica.
    closing: WhenWoken<Once<WaitForCancellationFutureOwned>>,
    connection: ConnectionDrain,
    ended: bool,
}

impl OutgoingBody {
    /// Creates a body that writes the messages from `responses`, until `connection` is closed.
    pub(crate) fn new(
        responses: mpsc::Receiver<Box<Outgoing>>,
        control_plane: Arc<str>,
        encoding: ResponseEncoding,
        connection: ConnectionDrain,
    ) -> Self {
        let closing = WhenWoken::new(once(connection.begin_stream().cancelled_owned()));
        Self { responses, control_plane, encoding, current: None, closing, connection, ended: false }
    }

    fn end(&mut self, status: &Status) -> Frame<Bytes> {
        self.ended = true;
        let mut trailers = http::HeaderMap::new();
        // If the status message is not a valid header value, end the stream with the bare code 2 (`UNKNOWN`).
        if status.add_header(&mut trailers).is_err() {
            trailers.insert("grpc-status", http::HeaderValue::from_static("2"));
        }
        Frame::trailers(trailers)
    }
}

impl Body for OutgoingBody {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        loop {
            if let Some(chunk) = self.current.as_mut().and_then(|(encoder, _)| encoder.next()) {
                return Poll::Ready(Some(Ok(Frame::data(chunk))));
            }
            self.current = None;
            if self.ended {
                return Poll::Ready(None);
            }
            if self.closing.poll_next_unpin(cx).is_ready() {
                let mut status = Status::unavailable("the control plane moves this proxy to another replica");
                if let Some(Ok(target)) = self.connection.target().map(str::parse) {
                    status.metadata_mut().insert(failover::MOVE_TARGET_TRAILER, target);
                }
                return Poll::Ready(Some(Ok(self.end(&status))));
            }
            match self.responses.poll_recv(cx).map(|message| message.map(|boxed| *boxed)) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Some(Outgoing::Response(response, since, permit))) => {
                    let ty = response.ty;
                    let encoder = Encoder::new(response, Arc::clone(&self.control_plane));
                    crate::metrics::RESPONSES_SENT_BYTES.for_type(ty).record(encoder.remaining_len() as f64);
                    crate::metrics::HOP_SEND.record(since.elapsed().as_secs_f64());
                    if self.encoding.should_compress(ty, encoder.remaining_len()) {
                        let frame = compress(&encoder).map_or_else(|error| self.end(&error.into()), Frame::data);
                        return Poll::Ready(Some(Ok(frame)));
                    }
                    self.current = Some((encoder, permit));
                }
                Poll::Ready(Some(Outgoing::Encoded(bytes))) => return Poll::Ready(Some(Ok(Frame::data(bytes)))),
                Poll::Ready(Some(Outgoing::End(status))) => return Poll::Ready(Some(Ok(self.end(&status)))),
                // The actor ended without a status, so the proxy must reconnect.
                Poll::Ready(None) => {
                    let status = Status::unavailable("the stream ended");
                    return Poll::Ready(Some(Ok(self.end(&status))));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::poll_fn;

    use super::*;

    #[test]
    fn a_status_quotes_little_of_a_long_request() {
        let short = short_status(Status::invalid_argument("x".repeat(100_000)));
        assert!(short.code() == tonic::Code::InvalidArgument && short.message().len() < 5000);
    }

    #[tokio::test]
    async fn stream_of_a_connection_that_is_closed_ends_with_its_target() {
        let (_out, responses) = mpsc::channel(1);
        let connection = ConnectionDrain::default();
        let mut body = OutgoingBody::new(responses, "cp".into(), ResponseEncoding::Identity, connection.clone());
        connection.redirect("cp2:5678");
        let frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await.unwrap().unwrap();
        let status = Status::from_header_map(&frame.into_trailers().unwrap()).unwrap();
        assert_eq!(status.metadata().get(failover::MOVE_TARGET_TRAILER).unwrap(), "cp2:5678");
    }

    #[tokio::test]
    async fn stream_of_an_actor_that_is_gone_ends_so_that_the_proxy_connects_anew() {
        let (out, responses) = mpsc::channel(1);
        let mut body =
            OutgoingBody::new(responses, "cp".into(), ResponseEncoding::Identity, ConnectionDrain::default());
        drop(out);
        let frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await.unwrap().unwrap();
        let trailers = frame.into_trailers().unwrap();
        assert_eq!(Status::from_header_map(&trailers).unwrap().code(), tonic::Code::Unavailable);
        assert!(poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await.is_none());
    }
}
