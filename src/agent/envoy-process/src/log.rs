//! Passes on Envoy's log without secrets. When Envoy rejects a resource, it logs the whole message, with its private key. At
//! the level `debug` it logs the dataplane token.

use logging::RepeatFilter;
use model::envoy::quotes::without_credentials;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

/// The rest of a longer line is dropped, in bytes. By itself it could be the rest of a key.
const LINE_LEN_MAX: u64 = 4 << 20;
/// The control plane uses these for every HTTP listener, or for each hostname of a gateway, and Envoy would warn about each use.
const EXPECTED_WARNINGS: [&str; 3] = [
    "Http1ProtocolOptions.allow_custom_methods' is marked as work-in-progress",
    "/custom_response.proto' marked as work-in-progress",
    "/local_response_policy.proto' marked as work-in-progress",
];
/// Envoy logs the first for each subscription of a type when it rejects a response, and the others at each attempt to connect.
const RETRY_WARNINGS: [&str; 4] = [
    " gRPC config for ",
    " gRPC config stream ",
    "HdsDelegate stream/connection failure",
    "Unable to establish new stream",
];

/// Copies lines until `log` ends. Errors of `out` are ignored, because Envoy would wait if its log were not read.
pub(crate) async fn pass_on(log: impl AsyncRead + Unpin, mut out: impl AsyncWrite + Unpin) {
    let mut log = BufReader::new(log);
    let mut is_line_start = true;
    let mut lines = Vec::new();
    let mut repeats = RepeatFilter::default();
    loop {
        let mut line = Vec::new();
        let has_ended = !matches!((&mut log).take(LINE_LEN_MAX).read_until(b'\n', &mut line).await, Ok(1..));
        if std::mem::replace(&mut is_line_start, line.ends_with(b"\n")) && !has_ended {
            // Envoy escapes the line breaks of a key.
            let line = String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(&line));
            let line = without_credentials(&line);
            let is_retry = line.contains("][warning][") && RETRY_WARNINGS.iter().any(|text| line.contains(text));
            let is_repeated = is_retry && !repeats.allows(&line.replace(|c: char| c.is_ascii_digit(), ""));
            if !is_repeated && !EXPECTED_WARNINGS.iter().any(|text| line.contains(text)) {
                lines.extend_from_slice(line.as_bytes());
                lines.push(b'\n');
            }
        }
        // Lines that were read together are written together.
        if !log.buffer().contains(&b'\n') {
            drop(out.write_all(&std::mem::take(&mut lines)).await);
            drop(out.flush().await);
        }
        if has_ended {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn passed_on(log: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        pass_on(log, &mut out).await;
        out
    }

    #[tokio::test]
    async fn an_outage_is_logged_once() {
        let [first, second] = [5, 10].map(|age| format!("[1][warning][config] gRPC config stream closed {age}s ago\n"));
        assert_eq!(passed_on(format!("{first}{second}").as_bytes()).await, first.into_bytes());
    }

    #[tokio::test]
    async fn only_the_expected_warning_is_left_out() {
        let warning = |field: &str| format!("field 'envoy.config.core.v3.{field}' is marked as work-in-progress.\n");
        let log = warning("Http1ProtocolOptions.allow_custom_methods") + &warning("Other.field");
        assert_eq!(passed_on(log.as_bytes()).await, warning("Other.field").into_bytes());
    }

    #[tokio::test]
    async fn keys_are_not_written_to_the_log_of_envoy() {
        let key = r"-----BEGIN EC PRIVATE KEY-----\nMHcCAQEE\n-----END EC PRIVATE KEY-----";
        let log = format!("first\n\nrejected: \"{key}\" and \"{}\nlast", &key[..36]);
        let expected = "first\n\nrejected: \"[redacted]-----END EC PRIVATE KEY-----\" and \"[redacted]\nlast\n";
        assert_eq!(String::from_utf8(passed_on(log.as_bytes()).await).unwrap(), expected);
        assert_eq!(passed_on(b"no UTF-8: \xff\n").await, "no UTF-8: \u{fffd}\n".as_bytes());
        assert_eq!(
            passed_on(b"'authorization', 'eyJhbGciOi.eyJOYW1l.c2ln-_'\n").await,
            b"'authorization', '[redacted]'\n"
        );
        assert_eq!(passed_on(br#"{"inlineBytes":"LS0tLS1CRUdJTi"}"#).await, b"{\"inlineBytes\":\"[redacted]\"}\n");
        assert_eq!(passed_on(b"GET /?-----BEGIN PRIVATE KEY HTTP/1.1 200").await, b"GET /?[redacted] HTTP/1.1 200\n");

        let start = "a".repeat(usize::try_from(LINE_LEN_MAX).unwrap() - 10);
        let long = passed_on(format!("{start}{key}\nnext\n").as_bytes()).await;
        assert!(long == format!("{start}-----BEGIN\nnext\n").into_bytes());
    }
}
