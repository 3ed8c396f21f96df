//! Passes on Envoy's log without private keys. When Envoy rejects a resource, it logs the whole message, with its key.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::bytes::Regex;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};

/// The rest of a longer line is dropped, in bytes. By itself it could be the rest of a key.
const LINE_LEN_MAX: u64 = 4 << 20;

/// Copies lines until `log` ends. Errors of `out` are ignored, because Envoy would wait if its log were not read.
pub(super) async fn pass_on(log: impl AsyncRead + Unpin, mut out: impl AsyncWrite + Unpin) {
    let (mut log, mut is_line_start) = (BufReader::new(log), true);
    let mut lines = Vec::new();
    loop {
        let mut line = Vec::new();
        let has_ended = !matches!((&mut log).take(LINE_LEN_MAX).read_until(b'\n', &mut line).await, Ok(1..));
        if std::mem::replace(&mut is_line_start, line.ends_with(b"\n")) && !has_ended {
            lines.extend_from_slice(&without_keys(line.strip_suffix(b"\n").unwrap_or(&line)));
            lines.push(b'\n');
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

/// Envoy escapes the line breaks of a key, and may cut it anywhere.
fn without_keys(line: &[u8]) -> Cow<'_, [u8]> {
    static KEY: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"(?s-u)-----BEGIN[A-Z ]*PRIVATE KEY.*?(?:-----END[A-Z ]*|$)").ok());
    KEY.as_ref().map_or(Cow::Borrowed(line), |key| key.replace_all(line, &b"[redacted]"[..]))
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
    async fn keys_are_not_written_to_the_log_of_envoy() {
        let key = r"-----BEGIN EC PRIVATE KEY-----\nMHcCAQEE\n-----END EC PRIVATE KEY-----";
        let log = format!("first\n\nrejected: \"{key}\" and \"{}\nlast", &key[..36]);
        let expected = "first\n\nrejected: \"[redacted]-----\" and \"[redacted]\nlast\n";
        assert_eq!(String::from_utf8(passed_on(log.as_bytes()).await).unwrap(), expected);
        assert_eq!(passed_on(b"no UTF-8: \xff\n").await, b"no UTF-8: \xff\n");

        let start = "a".repeat(usize::try_from(LINE_LEN_MAX).unwrap() - 10);
        let long = passed_on(format!("{start}{key}\nnext\n").as_bytes()).await;
        assert!(long == format!("{start}-----BEGIN\nnext\n").into_bytes());
    }
}
