//! What the answer of a collector means, by the OTLP specification.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use http::{HeaderMap, StatusCode};
use percent_encoding::percent_decode;
use prost::Message;

use super::grpc::{self, Code, Failure};

/// `CANCELLED`, `DEADLINE_EXCEEDED`, `ABORTED`, `OUT_OF_RANGE`, `UNAVAILABLE` and `DATA_LOSS`.
const RETRYABLE_CODES: [&str; 6] = ["1", "4", "10", "11", "14", "15"];
/// It may be retried only if the collector says when.
const RESOURCE_EXHAUSTED: &str = "8";
const RETRYABLE_STATUSES: [u16; 4] = [429, 502, 503, 504];

/// The responses for all three signals have this form.
#[derive(Message)]
struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

#[derive(Message)]
struct PartialSuccess {
    #[prost(int64, tag = "1")]
    rejected: i64,
    #[prost(string, tag = "2")]
    error_message: String,
}

/// A `google.rpc.Status`.
#[derive(Message)]
struct StatusDetails {
    #[prost(message, repeated, tag = "3")]
    details: Vec<Detail>,
}

#[derive(Message)]
struct Detail {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Message)]
struct RetryInfo {
    #[prost(message, optional, tag = "1")]
    delay: Option<Delay>,
}

#[derive(Message)]
struct Delay {
    #[prost(uint64, tag = "1")]
    seconds: u64,
    #[prost(uint32, tag = "2")]
    nanos: u32,
}

/// Checks the body of a successful response.
pub(super) fn check_response(message: &[u8]) -> Result<(), Failure> {
    let partial = ExportResponse::decode(message).ok().and_then(|it| it.partial_success).filter(|it| it.rejected > 0);
    partial.map_or(Ok(()), |PartialSuccess { rejected, error_message }| {
        Err(Failure::new(
            Code::InvalidArgument,
            format!("the collector rejected {rejected} items: {error_message:.200}"),
        ))
    })
}

/// Checks the trailers of a gRPC response, or its headers if it has none.
pub(super) fn check_grpc_status(trailers: &HeaderMap) -> Result<(), Failure> {
    let Some(code) = trailers.get(grpc::STATUS).and_then(|it| it.to_str().ok()) else {
        return Err(Failure::new(
            Code::Unimplemented,
            "the answer of the collector is not gRPC: check its protocol and port",
        ));
    };
    if code == "0" {
        return Ok(());
    }
    let text =
        trailers.get(grpc::MESSAGE).map(|it| percent_decode(it.as_bytes()).decode_utf8_lossy()).unwrap_or_default();
    let delay = read_retry_delay(trailers);
    let may_retry = RETRYABLE_CODES.contains(&code) || code == RESOURCE_EXHAUSTED && delay.is_some();
    let failure = Failure::unavailable(format!("the collector returned the gRPC status {code:.2}: {text:.200}"));
    Err(Failure { retry_after: may_retry.then(|| delay.unwrap_or_default()), ..failure })
}

fn read_retry_delay(trailers: &HeaderMap) -> Option<Duration> {
    let encoded = trailers.get("grpc-status-details-bin")?.to_str().ok()?.trim_end_matches('=');
    let status = StatusDetails::decode(&*STANDARD_NO_PAD.decode(encoded).ok()?).ok()?;
    let detail = status.details.iter().find(|it| it.type_url.ends_with("google.rpc.RetryInfo"))?;
    let Delay { seconds, nanos } = RetryInfo::decode(&*detail.value).ok()?.delay.unwrap_or_default();
    Some(Duration::from_secs(seconds).saturating_add(Duration::from_nanos(nanos.into())))
}

/// The failure for an HTTP status that is no success. `complaint` is the beginning of the body.
pub(super) fn describe_http_status(status: StatusCode, headers: &HeaderMap, complaint: &str) -> Failure {
    let asked = http_client::read_retry_after(headers, clock::now());
    let separator = if complaint.is_empty() { "" } else { ": " };
    let failure = Failure::unavailable(format!("collector returned status {}{separator}{complaint}", status.as_u16()));
    let may_retry = RETRYABLE_STATUSES.contains(&status.as_u16());
    Failure { retry_after: may_retry.then(|| asked.unwrap_or_default()), ..failure }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_specification_allows_is_retried() {
        let value = RetryInfo { delay: Some(Delay { seconds: 7, nanos: 0 }) }.encode_to_vec();
        let details = vec![Detail { type_url: "type.googleapis.com/google.rpc.RetryInfo".to_owned(), value }];
        let retry_info = STANDARD_NO_PAD.encode(StatusDetails { details }.encode_to_vec());
        for (code, details, expected) in [
            ("0", "", Ok(())),
            ("14", "", Err(Some(0))),
            ("14", &retry_info, Err(Some(7))),
            ("8", &retry_info, Err(Some(7))),
            ("8", "", Err(None)),
            ("12", &retry_info, Err(None)),
        ] {
            let pairs = [("grpc-status", code), ("grpc-status-details-bin", details)];
            let trailers =
                HeaderMap::from_iter(pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())));
            assert_eq!(
                check_grpc_status(&trailers).map_err(|it| it.retry_after.map(|it| it.as_secs())),
                expected,
                "{code}"
            );
        }
        let headers = HeaderMap::from_iter([(http::header::RETRY_AFTER, 3.into())]);
        for (status, expected) in [(429, Some(3)), (503, Some(3)), (400, None), (500, None)] {
            let failure = describe_http_status(StatusCode::from_u16(status).unwrap(), &headers, "");
            assert_eq!(failure.retry_after.map(|it| it.as_secs()), expected, "{status}");
        }
        let partial_success = Some(PartialSuccess { rejected: 2, error_message: "too old".to_owned() });
        let failure = check_response(&ExportResponse { partial_success }.encode_to_vec()).unwrap_err();
        assert_eq!((&*failure.message, failure.retry_after), ("the collector rejected 2 items: too old", None));
    }
}
