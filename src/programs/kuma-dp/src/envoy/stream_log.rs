//! The warnings of Envoy about its streams to the control plane. Only its log says why a stream was closed.

use percent_encoding::percent_decode_str;
use tokio::sync::watch;

use crate::log::RepeatFilter;

/// gRPC's Unknown (which Kuma uses), InvalidArgument, PermissionDenied and Unauthenticated.
pub(super) const REFUSAL_CODES: [&str; 4] = ["2", "3", "7", "16"];
/// Envoy logs these at each attempt.
const REPEATED: [&str; 3] =
    [" gRPC config stream ", "HdsDelegate stream/connection failure", "Unable to establish new stream"];

/// How the ADS stream last ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StreamClosed {
    pub(crate) is_refusal: bool,
    pub(crate) message: String,
}

/// Reports closed streams, and keeps their repetitions out of the log.
#[derive(Debug, Default)]
pub(crate) struct StreamLog {
    pub(crate) closed: watch::Sender<StreamClosed>,
    repeats: RepeatFilter,
}

impl StreamLog {
    /// Whether to pass this line on.
    pub(super) fn read(&mut self, line: &str) -> bool {
        if !line.contains("][warning][") || !REPEATED.iter().any(|text| line.contains(text)) {
            return true;
        }
        if let Some(closed) = parse(line) {
            self.closed.send_replace(closed);
        }
        self.repeats.allows(&line.replace(|c: char| c.is_ascii_digit(), ""))
    }
}

fn parse(line: &str) -> Option<StreamClosed> {
    let (_, rest) = line.split_once("AggregatedResources gRPC config stream ")?;
    let (code, message) = rest.split_once(": ")?.1.split_once(", ")?;
    let message = message.split(" (previously ").next()?.trim_end_matches("{via_upstream}");
    let message = model::printable(&percent_decode_str(message).decode_utf8_lossy());
    Some(StreamClosed { is_refusal: REFUSAL_CODES.contains(&code), message })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_closed_stream_is_reported_and_logged_once() {
        let mut log = StreamLog::default();
        for (end, is_logged, is_refusal, message) in [
            (": 2, failed:%20a, b{via_upstream}", true, true, "failed: a, b"),
            (" since 5s ago: 14, reset", true, false, "reset"),
            (" since 10s ago: 14, reset", false, false, "reset"),
            (": 2, no (previously 14, reset since 9s ago)", true, true, "no"),
        ] {
            let line = format!("[1][warning][config] DeltaAggregatedResources gRPC config stream to cp:1 closed{end}");
            assert_eq!(log.read(&line), is_logged, "{end}");
            assert_eq!(*log.closed.borrow(), StreamClosed { is_refusal, message: message.to_owned() });
        }
    }
}
