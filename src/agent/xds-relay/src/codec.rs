//! gRPC messages and streams as plain bytes.

use bytes::{Buf, BufMut, Bytes};
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::stream::BoxStream;
use http::uri::PathAndQuery;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// A message of an ADS stream, or why that has ended.
type AdsMessage = Result<Bytes, Status>;

/// An ADS stream that Envoy has opened.
pub(crate) struct AdsCall {
    pub(crate) method: PathAndQuery,
    pub(crate) requests: BoxStream<'static, AdsMessage>,
    /// Unbounded, because a control plane limits its unanswered responses.
    pub(crate) responses: UnboundedSender<AdsMessage>,
}

impl AdsCall {
    pub(crate) fn is_delta(&self) -> bool {
        self.method.path().ends_with("/DeltaAggregatedResources")
    }

    /// Opens the same call at the next stage. Returns the ends for its requests and responses. If that stage is gone, the responses end.
    pub(crate) fn open_next(
        &self,
        next: &UnboundedSender<Self>,
    ) -> (UnboundedSender<AdsMessage>, UnboundedReceiver<AdsMessage>) {
        let (to_next, requests) = unbounded();
        let (responses, from_next) = unbounded();
        drop(next.unbounded_send(Self { method: self.method.clone(), requests: requests.boxed(), responses }));
        (to_next, from_next)
    }

    /// Sends a response, or ends the stream. If Envoy is gone, its requests end too.
    pub(crate) fn send(&self, response: AdsMessage) {
        drop(self.responses.unbounded_send(response));
    }
}

/// Keeps fields that kuma-dp does not know.
pub(crate) struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
