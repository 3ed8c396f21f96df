//! The response to a write.

use axum::response::Response;
use schemars::JsonSchema;
use serde::Serialize;

use super::json;

#[derive(Serialize, JsonSchema)]
pub(crate) struct WriteResult<'a> {
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    warnings: &'a [String],
}

/// An empty object, or the warnings of a write.
pub(crate) fn done(warnings: &[String]) -> Response {
    json::response(&WriteResult { warnings })
}
