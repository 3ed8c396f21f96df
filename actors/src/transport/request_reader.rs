//! Reads the requests of a stream without keeping a buffer between requests. Tonic's reader would keep a buffer as large as
//! the longest request so far. That buffer would be large, because a request can list the names of all of a proxy's
//! resources.
//!
//! The format is "Length-Prefixed-Message" of gRPC over HTTP/2: a flag for compression, four bytes of length, and the message.

use bytes::{Buf, Bytes};
use http_body_util::BodyExt;
use tonic::body::Body;
use tonic::{Code, Status};

use super::encode::PREFIX_LEN;
use super::request::WireRequest;

/// The incoming half of a stream.
pub(crate) struct RequestReader {
    body: Body,
    /// The bytes of the last received frame that have not been consumed yet.
    unread: Bytes,
    /// Maximum length of a request, in bytes.
    len_max: usize,
}

impl RequestReader {
    pub(crate) fn new(body: Body, len_max: usize) -> Self {
        Self { body, unread: Bytes::new(), len_max }
    }

    /// The next request; `None` when the proxy has ended the stream. This is not cancel safe: do not use the reader after a
    /// cancelled call.
    ///
    /// # Errors
    /// The request is compressed, too long, incomplete or malformed, or the connection has failed. After an error, the
    /// reader returns no further requests.
    pub(crate) async fn next(&mut self) -> Result<Option<WireRequest>, Status> {
        self.read_request().await.or_else(|status| {
            *self = Self::new(Body::empty(), 0);
            if status.code() == Code::Cancelled { Ok(None) } else { Err(status) }
        })
    }

    /// Converts the reader into a stream of the remaining requests.
    pub(crate) fn into_stream(self) -> impl futures::Stream<Item = Result<WireRequest, Status>> {
        futures::stream::unfold(self, async |mut reader| Some((reader.next().await.transpose()?, reader)))
    }

    async fn read_request(&mut self) -> Result<Option<WireRequest>, Status> {
        if !self.has_more().await? {
            return Ok(None);
        }
        let mut prefix = Bytes::from(self.read_exact(PREFIX_LEN).await?);
        let is_compressed = prefix.get_u8() != 0;
        let len = prefix.get_u32() as usize;
        if is_compressed {
            return Err(Status::internal("a request is compressed: send requests without compression"));
        }
        if len > self.len_max {
            return Err(Status::out_of_range(format!("a request has {len} bytes, the limit is {}", self.len_max)));
        }
        let encoded = self.read_exact(len).await?;
        Ok(Some(wire::decode_bounded(WireRequest::default(), &encoded)?))
    }

    async fn read_exact(&mut self, len: usize) -> Result<Vec<u8>, Status> {
        // The buffer grows only as bytes arrive, so a client cannot force a large allocation by announcing a large length.
        let mut read = Vec::new();
        while read.len() < len {
            if !self.has_more().await? {
                return Err(Status::internal("the stream ended in the middle of a request"));
            }
            read.extend_from_slice(&self.unread.split_to(self.unread.len().min(len - read.len())));
        }
        Ok(read)
    }

    /// Waits for unread bytes. Returns `false` if the stream ends first.
    async fn has_more(&mut self) -> Result<bool, Status> {
        while self.unread.is_empty() {
            let Some(frame) = self.body.frame().await else { return Ok(false) };
            self.unread = frame?.into_data().unwrap_or_default();
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    /// Reads all requests from `frames`. Returns each request re-encoded, or the status code if reading failed.
    fn read_all(frames: Vec<Result<Vec<u8>, Status>>) -> Vec<Result<Vec<u8>, Code>> {
        let frames = frames.into_iter().map(|frame| frame.map(|data| Frame::data(Bytes::from(data))));
        let mut reader = RequestReader::new(Body::new(StreamBody::new(futures::stream::iter(frames))), 100);
        let read = std::iter::from_fn(|| reader.next().now_or_never().unwrap().transpose());
        read.map(|read| read.map(|request| request.encode_to_vec()).map_err(|status| status.code())).collect()
    }

    proptest! {
        #[test]
        fn requests_do_not_depend_on_their_frames(names in prop::collection::vec(0..=50_usize, 0..6), frame_len in 1..300_usize) {
            let requests: Vec<_> = names.into_iter().map(|count| [26, 0].repeat(count)).collect();
            let wire = requests.iter().flat_map(|request| [&[0, 0, 0, 0, request.len() as u8], &request[..]].concat());
            let wire: Vec<_> = wire.collect();
            let frames = wire.chunks(frame_len).flat_map(|frame| [Ok(frame.to_vec()), Ok(Vec::new())]);
            prop_assert_eq!(read_all(frames.collect()), requests.into_iter().map(Ok).collect::<Vec<_>>());
        }

        #[test]
        fn nothing_is_read_after_an_error(wire in prop::collection::vec(prop_oneof![4 => Just(0), 1 => any::<u8>()], 0..200)) {
            prop_assert!(read_all(vec![Ok(wire)]).iter().rev().skip(1).all(Result::is_ok));
        }
    }

    #[test]
    fn a_bad_request_ends_the_stream_with_its_reason() {
        for (case, frame, expected) in [
            ("compressed", Ok(vec![1, 0, 0, 0, 0]), Some(Code::Internal)),
            ("too long", Ok(vec![0, 0, 0, 0, 101]), Some(Code::OutOfRange)),
            ("half a prefix", Ok(vec![0, 0]), Some(Code::Internal)),
            ("half a request", Ok(vec![0, 0, 0, 0, 4, 26, 0]), Some(Code::Internal)),
            ("malformed", Ok(vec![0, 0, 0, 0, 1, 255]), Some(Code::Internal)),
            ("broken", Err(Status::unavailable("")), Some(Code::Unavailable)),
            ("cancelled", Err(Status::cancelled("")), None),
        ] {
            assert_eq!(read_all(vec![frame]), Vec::from_iter(expected.map(Err)), "{case}");
        }
    }

    #[tokio::test]
    async fn a_stream_keeps_nothing_of_a_request_that_was_read() {
        let frame = Bytes::from(vec![0, 0, 0, 0, 2, 26, 0]);
        let mut reader = RequestReader::new(Body::new(http_body_util::Full::new(frame.clone())), 100);
        assert!(reader.next().await.unwrap().is_some() && frame.is_unique());
    }
}
