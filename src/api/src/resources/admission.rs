//! From the body of a write to a checked, typed document.

use model::document::Submission;
use model::{DecodeError, Document, Kind, registry};

use crate::request::call::Call;
use crate::response::errors::Problem;

/// Bodies up to this size are parsed without a blocking thread. That takes about a millisecond.
const INLINE_BYTES_MAX: usize = 32 << 10;

/// The most memory that a body may need when it is parsed.
const PARSED_BYTES_MAX: usize = 64 << 20;

/// Title of errors in the body.
pub(crate) const TITLE: &str = "Could not process a resource";

/// Decodes and validates a body of this kind. Its metadata is not checked yet.
pub(crate) async fn admit(call: &Call, kind: Kind) -> Result<Submission, Problem> {
    // Short texts of these kinds can stand for much YAML or for large regular expressions.
    if call.body.len() <= INLINE_BYTES_MAX && ![registry::MESH_PROXY_PATCH, registry::MESH_METRIC].contains(&kind) {
        return parse(kind, &call.body);
    }
    let body = call.body.clone();
    call.compute(move || parse(kind, &body)).await?
}

/// JSON that would need too much memory when it is parsed.
#[derive(Debug, thiserror::Error)]
#[error("expected fewer fields and items: they need more than {PARSED_BYTES_MAX} bytes")]
pub(crate) struct TooManyValues;

pub(crate) fn check_parsed_size(body: &[u8]) -> Result<(), TooManyValues> {
    if model::parsed_json_len(body) > PARSED_BYTES_MAX { Err(TooManyValues) } else { Ok(()) }
}

fn parse(kind: Kind, body: &[u8]) -> Result<Submission, Problem> {
    let malformed = |why: String| Problem::malformed(format!("invalid {kind} object: {why:?}"));
    check_parsed_size(body).map_err(|e| malformed(e.to_string()))?;
    let body = str::from_utf8(body).map_err(|e| malformed(e.to_string()))?;
    let submission = Submission::read_json(kind, body).map_err(|error| match error {
        DecodeError::Malformed(why) => malformed(why),
        DecodeError::Invalid(violations) => Problem::invalid(TITLE, violations),
    })?;
    let Submission { mesh, name, labels, spec, .. } = &submission;
    let violations = xds::validate_resource(kind, &Document { mesh, name, labels, spec });
    violations.into_result().map_err(|violations| Problem::invalid(TITLE, violations))?;
    Ok(submission)
}
