//! gRPC messages and streams as plain bytes.

use bytes::{Buf, BufMut, Bytes};
use futures::channel::mpsc::UnboundedSender;
use futures::stream::BoxStream;
use http::uri::PathAndQuery;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

/// An ADS stream that Envoy has opened.
pub(crate) struct AdsCall {
    pub(crate) method: PathAndQuery,
    pub(crate) requests: BoxStream<'static, Result<Bytes, Status>>,
    /// Unbounded, because a control plane limits its unanswered responses.
    pub(crate) responses: UnboundedSender<Result<Bytes, Status>>,
}

impl AdsCall {
    /// Sends a response, or ends the stream. If Envoy is gone, its requests end too.
    pub(crate) fn send(&self, response: Result<Bytes, Status>) {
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
