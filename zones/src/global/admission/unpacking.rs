//! Unpacks the messages of a zone of Kuma, at the cost of its budget. The gRPC library would unpack each of them in one step,
//! and gzip can be made to take seconds for that, or to grow a thousand times.

use std::io::Write;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use flate2::write::GzDecoder;
use futures::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use limits::{Budget, OpenCall, OpenCalls};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::server::NamedService;
use tower::Service;

use super::ZoneCredential;

/// A message begins with a byte that is 1 if it is compressed, and four bytes of length.
const PREFIX_LEN: usize = 5;
/// So many bytes are unpacked at once. At worst they take half a millisecond.
const SLICE_LEN: usize = 256;
/// After this time other tasks run.
const STEP_TIME: Duration = Duration::from_millis(1);
/// Each message of a zone counts as so many more bytes.
pub(crate) const MESSAGE_BYTES: usize = 512;
/// A call keeps up to twice its longest message in buffers. So of the calls of one token to one method, only so many may get messages
/// of more than so many bytes: those of the zone's leader, and of the former one.
const LONG_CALLS_MAX: usize = 2;
const SHORT_LEN_MAX: usize = 256 << 10;

/// A service that gets its messages unpacked.
#[derive(Clone)]
pub(crate) struct Unpacking<S> {
    service: S,
    /// The longest message, packed or not, in bytes.
    message_len_max: usize,
    long_calls: OpenCalls,
}

impl<S> Unpacking<S> {
    pub(crate) fn new(service: S, message_len_max: usize) -> Self {
        Self { service, message_len_max, long_calls: OpenCalls::at_most(LONG_CALLS_MAX) }
    }
}

impl<S: NamedService> NamedService for Unpacking<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>>> Service<Request<Body>> for Unpacking<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, call: Request<Body>) -> Self::Future {
        let zone = call.extensions().get::<ZoneCredential>();
        let budget = zone.map(|zone| zone.budget.clone()).unwrap_or_default();
        let caller = format!("{} {}", call.uri().path(), zone.map_or("", |zone| zone.call.caller()));
        let limit =
            LengthLimit { len_max: self.message_len_max, long_calls: self.long_calls.clone(), caller, long_call: None };
        self.service.call(call.map(|body| unpacked(body, budget, limit)))
    }
}

/// How long the messages of one call may be.
struct LengthLimit {
    len_max: usize,
    long_calls: OpenCalls,
    /// Its name in `long_calls`, and its place there from its first long message on.
    caller: String,
    long_call: Option<OpenCall>,
}

impl LengthLimit {
    fn check(&mut self, len: usize) -> Result<u32, Status> {
        if len > SHORT_LEN_MAX && self.long_call.is_none() {
            let too_many = || Status::resource_exhausted("too many calls with this token have sent long messages");
            self.long_call = Some(self.long_calls.open(&self.caller).ok_or_else(too_many)?);
        }
        let too_long = || Status::out_of_range(format!("a message is longer than {} bytes", self.len_max));
        u32::try_from(len).ok().filter(|_| len <= self.len_max).ok_or_else(too_long)
    }
}

fn unpacked(body: Body, budget: Budget, limit: LengthLimit) -> Body {
    let messages = Messages { body, rest: Bytes::new(), budget, limit };
    Body::new(StreamBody::new(stream::try_unfold(messages, |mut messages| async move {
        Ok::<_, Status>(messages.next().await?.map(|message| (Frame::data(message), messages)))
    })))
}

struct Messages {
    body: Body,
    /// What was received and not yet taken.
    rest: Bytes,
    budget: Budget,
    limit: LengthLimit,
}

impl Messages {
    /// The next message with its prefix, not compressed; `None` at the end.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.has_more().await? {
            return Ok(None);
        }
        let prefix = self.append(Vec::new(), PREFIX_LEN).await?;
        let mut fields = prefix.as_slice();
        let (is_compressed, len) = (fields.get_u8() == 1, fields.get_u32() as usize);
        self.limit.check(len)?;
        let message = if is_compressed { self.unpack(len).await? } else { self.append(prefix, len).await? };
        // Its cost is known now, and the work on it begins when the budget allows.
        self.budget.charge_bytes(MESSAGE_BYTES + if is_compressed { message.len() } else { 0 });
        Ok(Some(self.budget.run(|| message.into()).await))
    }

    async fn unpack(&mut self, mut left: usize) -> Result<Vec<u8>, Status> {
        let broken = |error| Status::internal(format!("could not unpack a message: {error}"));
        let mut decoder = GzDecoder::new(vec![0; PREFIX_LEN]);
        while left > 0 {
            let packed = self.take(left).await?;
            left -= packed.len();
            let (mut slices, len_max) = (packed.chunks(SLICE_LEN), self.limit.len_max);
            while slices.len() > 0 {
                let step = || {
                    let started = Instant::now();
                    while started.elapsed() < STEP_TIME && decoder.get_ref().len() <= PREFIX_LEN + len_max {
                        let Some(slice) = slices.next() else { break };
                        decoder.write_all(slice)?;
                    }
                    Ok(())
                };
                self.budget.run(step).await.map_err(broken)?;
                self.limit.check(decoder.get_ref().len() - PREFIX_LEN)?;
            }
        }
        let mut message = decoder.finish().map_err(broken)?;
        let len = self.limit.check(message.len() - PREFIX_LEN)?;
        message[1..PREFIX_LEN].copy_from_slice(&len.to_be_bytes());
        Ok(message)
    }

    /// Appends the next `len` bytes.
    async fn append(&mut self, mut to: Vec<u8>, len: usize) -> Result<Vec<u8>, Status> {
        let end = to.len() + len;
        while to.len() < end {
            to.extend_from_slice(&self.take(end - to.len()).await?);
        }
        Ok(to)
    }

    /// At least one byte, and at most `most`.
    async fn take(&mut self, most: usize) -> Result<Bytes, Status> {
        if !self.has_more().await? {
            return Err(Status::internal("the call ended within a message"));
        }
        Ok(self.rest.split_to(most.min(self.rest.len())))
    }

    async fn has_more(&mut self) -> Result<bool, Status> {
        while self.rest.is_empty() {
            let Some(frame) = self.body.frame().await else { return Ok(false) };
            self.rest = frame?.into_data().unwrap_or_default();
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use tonic::Code;

    use super::*;

    const LEN_MAX: usize = 8_000_000;

    fn message(is_compressed: bool, content: &[u8]) -> Vec<u8> {
        [&[u8::from(is_compressed)][..], &u32::try_from(content.len()).unwrap().to_be_bytes(), content].concat()
    }

    fn packed(content: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(content).unwrap();
        encoder.finish().unwrap()
    }

    fn limit(long_calls: &OpenCalls) -> LengthLimit {
        LengthLimit { len_max: LEN_MAX, long_calls: long_calls.clone(), caller: "east".to_owned(), long_call: None }
    }

    #[tokio::test]
    async fn few_open_calls_of_a_zone_have_had_a_long_message() {
        let (calls, mut open) = (OpenCalls::at_most(LONG_CALLS_MAX), Vec::new());
        let long = message(true, &packed(&vec![0; SHORT_LEN_MAX + 1]));
        for (sent, is_taken) in [(&long, true), (&long, true), (&long, false), (&message(false, b"short"), true)] {
            let sent = Body::new(http_body_util::Full::new(Bytes::copy_from_slice(sent)));
            let mut body = unpacked(sent, Budget::default(), limit(&calls));
            assert_eq!(body.frame().await.unwrap().is_ok(), is_taken);
            open.push(body);
        }
    }

    /// What a service gets when `sent` arrives in frames of `len` bytes.
    async fn received(sent: &[u8], len: usize) -> Result<Vec<u8>, Code> {
        let frames: Vec<_> =
            sent.chunks(len).map(|part| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(part)))).collect();
        let body = unpacked(
            Body::new(StreamBody::new(stream::iter(frames))),
            Budget::default(),
            limit(&OpenCalls::at_most(1)),
        );
        body.collect().await.map(|all| all.to_bytes().into()).map_err(|status| status.code())
    }

    #[tokio::test]
    async fn messages_are_the_same_in_frames_of_any_length() {
        let long: Vec<_> = (0..3000_u32).flat_map(|n| (n * n).to_be_bytes()).collect();
        let sent =
            [message(true, &packed(&long)), message(false, b""), message(false, b"ab"), message(true, &packed(b""))];
        let expected = [&long[..], b"", b"ab", b""].map(|content| message(false, content));
        for len in [1, 4, 5, 300, 1 << 20] {
            assert!(received(&sent.concat(), len).await == Ok(expected.concat()), "frames of {len} bytes");
        }
    }

    #[tokio::test]
    async fn long_and_broken_messages_are_refused() {
        let web = packed(b"web");
        for (sent, code) in [
            (message(true, &packed(&vec![0; LEN_MAX + 1])), Code::OutOfRange),
            (vec![0, 255, 255, 255, 255], Code::OutOfRange),
            (vec![0, 0, 0, 0, 2, 1], Code::Internal),
            (message(true, b"this is not gzip"), Code::Internal),
            (message(true, &web[..web.len() - 1]), Code::Internal),
            (message(true, &[&web[..], b"more"].concat()), Code::Internal),
        ] {
            assert_eq!(received(&sent, 1000).await.err(), Some(code));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn messages_count_as_they_are_unpacked() {
        let started = tokio::time::Instant::now();
        received(&message(true, &packed(&vec![0; LEN_MAX])).repeat(17), 1 << 20).await.unwrap();
        assert_eq!(started.elapsed().as_secs(), 2, "one each second after the burst");
    }

    #[tokio::test]
    async fn empty_blocks_let_other_tasks_run() {
        let empty = packed(b"");
        let blocks = [&empty[..10], &[2, 8, 32, 128, 0].repeat(2 * SLICE_LEN), &empty[10..]].concat();
        let sent = message(true, &blocks);
        let mut turns = 0;
        let others = async {
            loop {
                tokio::task::yield_now().await;
                turns += 1;
            }
        };
        tokio::select! {
            got = received(&sent, 1 << 20) => assert_eq!(got, Ok(message(false, b""))),
            () = others => {}
        }
        assert!(turns > 3, "{turns}");
    }
}
