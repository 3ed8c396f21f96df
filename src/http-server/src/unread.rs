//! Counts requests until they are answered, and answers until their clients have read them.

use axum::body::{Body, HttpBody, to_bytes};
use axum::response::Response;
use http::uri::Authority;
use http::{Request, StatusCode};
use limits::{Client, Reservation};

/// The URI and headers of a request do not count up to this memory, in bytes.
const HEAD_BYTES_FREE: usize = 8 << 10;
/// How often routers and handlers copy a URI.
const URI_COPIES: usize = 5;
/// The memory for a header besides its text, in bytes. With HTTP/2 a header can be one byte on the wire.
const HEADER_BYTES: usize = 128;

/// Counts a long URI or many headers as memory of the client, because many requests can wait.
pub(crate) fn count_head<B>(client: &Client, request: &Request<B>) -> Option<Reservation> {
    let (host, path) = (request.uri().authority().map(Authority::as_str), request.uri().path_and_query());
    let uri = host.map_or(0, str::len) + path.map_or(0, |path| path.as_str().len());
    let headers = request.headers().iter().map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len());
    let len = URI_COPIES * uri + headers.sum::<usize>();
    (len > HEAD_BYTES_FREE).then(|| client.reserve(len))
}

/// Counts a complete answer until it is read, see [`Client::keep`]. An answer that is still being made
/// stays as it is. This must happen before an answer is compressed.
pub async fn keep(client: &Client, response: Response) -> Response {
    if response.body().size_hint().exact().is_none() {
        return response;
    }
    let (parts, body) = response.into_parts();
    match to_bytes(body, usize::MAX).await {
        Ok(text) => Response::from_parts(parts, client.keep(text).into()),
        Err(error) => {
            tracing::warn!(%error, "an answer could not be read");
            let mut failed = Response::new(Body::empty());
            *failed.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            failed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_uris_and_many_headers_count_as_memory() {
        let (long_path, long_host) = ("/".repeat(2000), format!("http://{}/", "a".repeat(2000)));
        for (uri, headers, is_counted) in
            [("/a", 20, false), (&long_path, 0, true), (&long_host, 0, true), ("/", 100, true)]
        {
            let request = (0..headers).fold(Request::get(uri), |request, _| request.header("age", ""));
            assert_eq!(count_head(&Client::default(), &request.body(()).unwrap()).is_some(), is_counted);
        }
    }
}
