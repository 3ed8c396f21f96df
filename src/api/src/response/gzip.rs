//! Compresses responses in the queue of their client, so that the work delays nobody else.

use std::io::Write;
use std::sync::OnceLock;

use axum::body::{HttpBody, to_bytes};
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, header};
use server::http::count_response;
use server::limits::{BlockingPool, Client};

use crate::response::errors::Problem;

/// A shorter body fits into one packet anyway.
const BYTES_MIN: u64 = 1024;

/// An extension of a response whose body never changes. It keeps the compressed body.
#[derive(Clone, Copy)]
pub(crate) struct GzipCache(pub(crate) &'static OnceLock<Bytes>);

/// Compresses a response if the headers of its `request` ask for that. Streams stay as they are.
pub(crate) async fn compress(
    request: &HeaderMap,
    client: &Client,
    pool: (BlockingPool, String),
    mut response: Response,
) -> Response {
    if response.body().size_hint().exact().is_none_or(|len| len < BYTES_MIN) {
        return response;
    }
    response.headers_mut().append(header::VARY, HeaderValue::from_static("accept-encoding"));
    if !accepts_gzip(request) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    parts.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    let cache = parts.extensions.get::<GzipCache>().map(|cache| cache.0);
    if let Some(compressed) = cache.and_then(OnceLock::get) {
        return Response::from_parts(parts, compressed.clone().into());
    }
    let compressed = async {
        let plain = to_bytes(body, usize::MAX).await?;
        let (pool, key) = pool;
        let work = move || cache.unwrap_or(&OnceLock::new()).get_or_init(|| encode(&plain)).clone();
        // A write has been made by now, so a full queue must not refuse its response.
        pool.wait_and_run(&key, work).await.map_err(axum::Error::new)
    };
    match compressed.await {
        Ok(compressed) => count_response(client, Response::from_parts(parts, compressed.into())).await,
        Err(error) => Problem::internal("Could not compress the answer", error).into(),
    }
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let values = request.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = weight.split_once('=').and_then(|(_, weight)| weight.trim().parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight > Some(0.0)
    })
}

fn encode(plain: &[u8]) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(plain).and_then(|()| encoder.finish()).expect("writing to memory does not fail").into()
}
