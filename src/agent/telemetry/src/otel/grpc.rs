//! The little of gRPC that a pipe needs: answers that carry a status.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use machine::grpc::{FrameError, frame};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// Codes of gRPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    InvalidArgument = 3,
    FailedPrecondition = 9,
    Unimplemented = 12,
    Unavailable = 14,
}

/// Why a call fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Failure {
    pub(super) code: Code,
    pub(super) message: String,
    /// The shortest pause before the request may be repeated; `None` if it may not.
    pub(super) retry_after: Option<Duration>,
}

impl Failure {
    pub(super) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), retry_after: None }
    }

    pub(super) fn unavailable(why: impl std::fmt::Display) -> Self {
        Self { retry_after: Some(Duration::ZERO), ..Self::new(Code::Unavailable, why.to_string()) }
    }
}

impl From<FrameError> for Failure {
    fn from(error: FrameError) -> Self {
        let code = match error {
            FrameError::Malformed => Code::InvalidArgument,
            FrameError::Compressed => Code::Unimplemented,
        };
        Self::new(code, error.to_string())
    }
}

pub(super) type Body = BoxBody<Bytes, std::convert::Infallible>;

fn response(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::OK;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// An answer with data and what ends it.
pub(super) fn answer(data: Bytes, trailers: HeaderMap) -> Response<Body> {
    response(Full::new(data).with_trailers(std::future::ready(Some(Ok(trailers)))).boxed())
}

/// An answer that says that all is well.
pub(super) fn done() -> Response<Body> {
    answer(frame(&[]), HeaderMap::from_iter([(STATUS, HeaderValue::from_static("0"))]))
}

/// An answer without data.
pub(super) fn failed(failure: &Failure) -> Response<Body> {
    let mut response = response(Full::default().boxed());
    let message = utf8_percent_encode(&failure.message, NON_ALPHANUMERIC).to_string();
    response.headers_mut().insert(STATUS, HeaderValue::from(failure.code as u16));
    if let Ok(message) = HeaderValue::from_str(&message) {
        response.headers_mut().insert(MESSAGE, message);
    }
    response
}

/// The header with the code.
pub(super) const STATUS: http::HeaderName = http::HeaderName::from_static("grpc-status");
/// The header with the words.
pub(super) const MESSAGE: http::HeaderName = http::HeaderName::from_static("grpc-message");
