//! Counts answers until their clients have read them.

use axum::body::{Body, HttpBody, to_bytes};
use axum::response::Response;
use http::StatusCode;
use limits::Client;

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
