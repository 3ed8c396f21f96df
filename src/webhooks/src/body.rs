//! Bodies of requests. Nobody authenticates here, so strangers in the cluster get little memory and time.

use std::time::Duration;

use axum::body::{Body, Bytes};
use http_server::{BodyFault, read_body};
use limits::{Client, Share, Shares, parsed_json_len};

/// Bodies up to this size, in bytes, are read at once: nearly all of them.
const SMALL_LEN_MAX: usize = 256 << 10;
/// The most bytes of a body: the old and the new object, of which the API server takes 3 MiB each.
const LEN_MAX: usize = 7 << 20;
/// How many larger ones are read from one address at the same time.
const LARGE_AT_ONCE: usize = 2;
/// How long a body may take.
const TIMEOUT: Duration = Duration::from_secs(5);

static LARGE: Shares<LARGE_AT_ONCE> = Shares::for_addresses(3);

/// The memory for the parsed reviews of one address that wait for their answers, in bytes.
static PARSED: Shares<{ PARSED_LEN_MAX as usize }> = Shares::for_addresses(3);
const PARSED_LEN_MAX: u32 = 16 << 20;
/// What each review counts at least. That limits the questions to the API server to 32 at a time for an address.
const PARSED_LEN_MIN: u32 = 512 << 10;

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the review is longer than {LEN_MAX} bytes")]
    TooLong,
    #[error("the review has too many fields and items")]
    TooManyValues,
    #[error("the review did not come within {TIMEOUT:?}")]
    Late,
    #[error("the review is incomplete")]
    Broken,
}

/// A body, and the memory that is reserved for parsing and answering it.
type Reserved = (Bytes, Share);

/// Reads the body of a request.
pub(crate) async fn read(client: &Client, length: Option<usize>, body: Body) -> Result<Reserved, BodyError> {
    let read = async {
        if length.is_some_and(|length| length <= SMALL_LEN_MAX) {
            // When too many others are read, the oldest of them ends.
            client.first_message(collect(client, body, SMALL_LEN_MAX)).await.map_err(|_| BodyError::Late)?
        } else {
            let _place = LARGE.take(client, 1).await;
            collect(client, body, LEN_MAX).await
        }
    };
    if length.is_some_and(|length| length > LEN_MAX) {
        return Err(BodyError::TooLong);
    }
    tokio::time::timeout(TIMEOUT, read).await.map_err(|_| BodyError::Late)?
}

async fn collect(client: &Client, body: Body, len_max: usize) -> Result<Reserved, BodyError> {
    let body = read_body(body, len_max).await.map_err(|fault| match fault {
        BodyFault::TooLong(_) => BodyError::TooLong,
        BodyFault::Broken(_) => BodyError::Broken,
    })?;
    let len = u32::try_from(parsed_json_len(&body)).ok().filter(|len| *len <= PARSED_LEN_MAX);
    let len = len.ok_or(BodyError::TooManyValues)?.max(PARSED_LEN_MIN);
    Ok((body, PARSED.take(client, len).await))
}
