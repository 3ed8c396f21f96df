//! Compresses whole answers with gzip. An encoder that waited for its client to read would keep 300 KB of memory.

use std::io::Write;

use axum::body::{Body, HttpBody, to_bytes};
use axum::extract::Request;
use axum::response::Response;
use flate2::write::GzEncoder;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, VARY};
use http::{HeaderMap, HeaderValue};
use limits::{Client, ParsingRoom};

use crate::response::errors::Problem;

/// Shorter answers would become longer.
const LEN_MIN: u64 = 32;
/// Longer ones are compressed off the asynchronous threads.
const INLINE_LEN_MAX: usize = 32 << 10;

/// Users do not wait for strangers.
static ANSWERS_FOR_USERS: ParsingRoom = ParsingRoom::new();
static ANSWERS_FOR_STRANGERS: ParsingRoom = ParsingRoom::new();

/// Whether and for whom the answer to a request is compressed.
pub(super) struct Compression {
    /// The client, if it accepts gzip.
    client: Option<Client>,
}

impl Compression {
    pub(super) fn of(request: &Request) -> Self {
        let client = || request.extensions().get::<Client>().cloned().unwrap_or_default();
        Self { client: accepts_gzip(request.headers()).then(client) }
    }

    pub(super) async fn apply(self, mut response: Response) -> Response {
        if !is_compressible(&response) {
            return response;
        }
        response.headers_mut().append(VARY, ACCEPT_ENCODING.into());
        let Some(client) = self.client else { return response };
        compressed(&client, response)
            .await
            .unwrap_or_else(|why| Problem::internal("Could not compress the answer", why).into())
    }
}

async fn compressed(client: &Client, response: Response) -> Result<Response, axum::BoxError> {
    let (mut parts, body) = response.into_parts();
    let text = to_bytes(body, usize::MAX).await?;
    let is_short = text.len() <= INLINE_LEN_MAX;
    let compress = move || {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&text)?;
        encoder.finish().map(Vec::into_boxed_slice)
    };
    let room = if client.is_identified() { &ANSWERS_FOR_USERS } else { &ANSWERS_FOR_STRANGERS };
    let packed = if is_short { compress() } else { room.run_for(client, compress).await? }?.into();
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Ok(Response::from_parts(parts, Body::from(if client.is_administrator() { packed } else { client.keep(packed) })))
}

/// Whether it is a complete text.
fn is_compressible(response: &Response) -> bool {
    let media_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let is_text = ["text/", "json", "javascript", "yaml", "xml"].iter().any(|part| media_type.contains(part));
    is_text
        && response.body().size_hint().exact() >= Some(LEN_MIN)
        && !response.headers().contains_key(CONTENT_ENCODING)
}

/// RFC 9110, section 12.5.3.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let lists = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|item| {
        let (coding, weight) = item.split_once(';').unwrap_or((item, ""));
        let is_refused = weight.trim().strip_prefix("q=").is_some_and(|weight| weight.parse() == Ok(0.0));
        coding.trim().eq_ignore_ascii_case("gzip") && !is_refused
    })
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn gzip_is_accepted_unless_its_weight_is_zero() {
        for (list, expected) in [("gzip", true), ("br, GZip;q=0.5", true), ("gzip; q=0", false), ("identity", false)] {
            assert_eq!(
                accepts_gzip(&HeaderMap::from_iter([(ACCEPT_ENCODING, list.parse().unwrap())])),
                expected,
                "{list}"
            );
        }
    }

    #[tokio::test]
    async fn an_answer_is_compressed_before_its_client_reads() {
        for text in ["a".repeat(100), "a".repeat(100_000)] {
            let body = compressed(&Client::default(), Response::new(text.clone().into())).await.unwrap().into_body();
            assert!(body.size_hint().exact().is_some());
            let (packed, mut unpacked) = (to_bytes(body, usize::MAX).await.unwrap(), String::new());
            flate2::read::GzDecoder::new(&*packed).read_to_string(&mut unpacked).unwrap();
            assert_eq!(unpacked, text);
        }
    }
}
