//! Plain text responses.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, header};

pub(crate) fn response(text: impl Into<Body>) -> Response {
    let mut response = Response::new(text.into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    response
}

/// The media type of server-sent events.
pub(crate) const EVENT_STREAM: &str = "text/event-stream";
