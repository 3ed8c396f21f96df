//! The response to a write.

use axum::response::Response;
use http::{HeaderName, HeaderValue};
use schemars::JsonSchema;
use serde::Serialize;
use store::Revision;

use super::json;

/// The revision of a write. `GET /propagation?revision=R` shows which proxies run it.
const REVISION: HeaderName = HeaderName::from_static("kuma-revision");

#[derive(Serialize, JsonSchema)]
pub(crate) struct WriteResult<'a> {
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    warnings: &'a [String],
}

/// An empty object, or the warnings of a write.
pub(crate) fn done(warnings: &[String]) -> Response {
    json::response(&WriteResult { warnings })
}

/// Adds the revision of the write, or of the last write to the resource that was read.
pub(crate) fn with_revision(mut response: Response, revision: Revision) -> Response {
    response.headers_mut().insert(REVISION, HeaderValue::from(revision.0));
    response
}
