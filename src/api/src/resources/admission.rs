//! From the body of a write to a checked, typed document.

use bytes::Bytes;
use limits::ParsingRoom;
use model::document::Submission;
use model::kinds::mesh_proxy_patch::MeshProxyPatch;
use model::{DecodeError, Document, Kind, registry};
use xds::policies::mesh_proxy_patch;

use crate::response::errors::Problem;

/// Title of errors in the body.
pub(crate) const TITLE: &str = "Could not process a resource";

static PARSING: ParsingRoom = ParsingRoom::new();

/// Decodes and validates a body of this kind. Its metadata is not checked yet.
pub(crate) async fn admit(kind: Kind, body: Bytes) -> Result<Submission, Problem> {
    // Short texts of these kinds can stand for much YAML or for large regular expressions.
    let len = if [registry::MESH_PROXY_PATCH, registry::MESH_METRIC].contains(&kind) { usize::MAX } else { body.len() };
    let parsed = PARSING.run(len, move || parse(kind, &body)).await;
    parsed.map_err(|failed| Problem::internal(TITLE, failed))?
}

fn parse(kind: Kind, body: &[u8]) -> Result<Submission, Problem> {
    let malformed = |why: String| Problem::malformed(format!("invalid {kind} object: {why:?}"));
    /// The memory for a parsed body, in bytes.
    const PARSED_BYTES_MAX: usize = 64 << 20;
    if limits::parsed_json_len(body) > PARSED_BYTES_MAX {
        return Err(malformed(format!(
            "expected fewer fields and items: they need more than {PARSED_BYTES_MAX} bytes"
        )));
    }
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
