//! Size limits and the timeout for admission reviews. All clients of this server are anonymous.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use kubernetes_convert::admission::{AdmissionRequest, Refusal};
use kubernetes_convert::objects::escapes_len;
use model::parsed_json_len;
use serde_json::Value;
use server::http::{ReadBodyError, read_counted_body};
use server::limits::Client;

/// Maximum size of a body in bytes: the old and the new object, of up to 3 MiB each.
const LEN_MAX: usize = 7 << 20;
/// Maximum memory of a parsed review, in bytes.
const PARSED_LEN_MAX: usize = 16 << 20;
/// Timeout for reading a body.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error(transparent)]
    Read(#[from] ReadBodyError),
    #[error("the review has too many fields and items")]
    TooManyValues,
    #[error("the review was not received within {TIMEOUT:?}")]
    Timeout,
}

/// Reads a body, and estimates its memory after parsing.
pub(crate) async fn read(client: &Client, body: Body) -> Result<(Bytes, usize), BodyError> {
    if body.size_hint().lower() > LEN_MAX as u64 {
        return Err(ReadBodyError::TooLong(LEN_MAX).into());
    }
    let body = tokio::time::timeout(TIMEOUT, read_counted_body(client, body, LEN_MAX)).await;
    let body = body.map_err(|_| BodyError::Timeout)??;
    let parsed_len = parsed_json_len(&body);
    if parsed_len > PARSED_LEN_MAX { Err(BodyError::TooManyValues) } else { Ok((body, parsed_len)) }
}

/// Refuses an object that grows beyond half of a review, less what the control plane adds to it. Later reviews could not be read, so
/// nobody could change or delete it.
pub(crate) fn check_room(request: &AdmissionRequest) -> Result<(), Refusal> {
    const OBJECT_LEN_MAX: usize = PARSED_LEN_MAX / 2 - (1 << 20);
    let len = |object: &Value| {
        let text = object.to_string();
        parsed_json_len(text.as_bytes()) + escapes_len(&text)
    };
    let new = len(&request.object);
    if new > OBJECT_LEN_MAX && new > len(&request.old_object) {
        return Err(Refusal::Denied("the object has too many fields and items: divide it into several".to_owned()));
    }
    Ok(())
}
