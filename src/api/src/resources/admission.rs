//! From the body of a write to a checked, typed document.

use model::document::Submission;
use model::kinds::mesh_proxy_patch::MeshProxyPatch;
use model::{DecodeError, Document, Kind, registry};
use xds::policies::mesh_proxy_patch;

use crate::request::call::Call;
use crate::response::errors::Problem;

/// Bodies up to this size are parsed without a blocking thread. That takes about a millisecond.
const INLINE_BYTES_MAX: usize = 32 << 10;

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

/// Refuses JSON that needs too much memory when it is parsed.
pub(crate) fn check_parsed_size(body: &[u8]) -> Result<(), String> {
    const PARSED_BYTES_MAX: usize = 64 << 20;
    if model::parsed_json_len(body) > PARSED_BYTES_MAX {
        return Err(format!("expected fewer fields and items: they need more than {PARSED_BYTES_MAX} bytes"));
    }
    Ok(())
}

fn parse(kind: Kind, body: &[u8]) -> Result<Submission, Problem> {
    let malformed = |why: String| Problem::malformed(format!("invalid {kind} object: {why:?}"));
    check_parsed_size(body).map_err(malformed)?;
    let body = str::from_utf8(body).map_err(|e| malformed(e.to_string()))?;
    let submission = Submission::read_json(kind, body).map_err(|error| match error {
        DecodeError::Malformed(why) => malformed(why),
        DecodeError::Invalid(faults) => Problem::invalid(TITLE, faults),
    })?;
    let Submission { mesh, name, labels, spec, .. } = &submission;
    let mut faults = (kind.codec.validate)(&Document { mesh, name, labels, spec });
    if let Some(patch) = spec.get::<MeshProxyPatch>() {
        faults.append(mesh_proxy_patch::faults(patch));
    }
    faults.into_result().map_err(|faults| Problem::invalid(TITLE, faults))?;
    Ok(submission)
}
