//! Limits how much each log statement writes, in this project and in its libraries, so that no client can fill a disk.

use std::collections::HashMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;
use tracing::{Event, Level, Subscriber};
use tracing_log::NormalizeEvent;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::line::Fields;

/// What a statement may write at once, and from then on.
const BURST_BYTES: f64 = 128.0 * 1024.0;
const BYTES_PER_SECOND: f64 = 128.0;

/// The fields that say whom a line is about. Their values are spread over [`SHARDS`] limits, so that thousands of proxies can connect
/// at once, and one of them does not silence all others.
const SUBJECTS: [&str; 4] = ["proxy", "dataplane", "zone", "name"];
const SHARDS: u64 = 32;

/// Lines with this field say which user has written to the store. They are never dropped.
const AUTHOR: &str = "author";

/// Kuma's console format, without the lines that exceed the limit. Those of the level `debug` have none.
#[derive(Debug, Default)]
pub(crate) struct LimitedLines {
    hasher: RandomState,
    /// By statement and shard.
    buckets: Mutex<HashMap<(u64, u64), TokenBucket>>,
}

#[derive(Debug)]
struct TokenBucket {
    /// What may still be written. The last line can make it negative.
    bytes: f64,
    filled_at: Instant,
    dropped_lines: u64,
}

impl TokenBucket {
    fn full(now: Instant) -> Self {
        Self { bytes: BURST_BYTES, filled_at: now, dropped_lines: 0 }
    }

    /// How many lines were dropped before this one; `None` if it is dropped too.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        let passed = now.duration_since(std::mem::replace(&mut self.filled_at, now));
        self.bytes = BURST_BYTES.min(self.bytes + passed.as_secs_f64() * BYTES_PER_SECOND);
        if self.bytes <= 0.0 {
            self.dropped_lines += 1;
            return None;
        }
        Some(std::mem::take(&mut self.dropped_lines))
    }
}

impl<S, N> FormatEvent<S, N> for LimitedLines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut fields = Fields::from_event(event);
        crate::spans::add(&mut fields, *event.metadata().level(), context.event_scope());
        if *event.metadata().level() >= Level::DEBUG || fields.rest.contains_key(AUTHOR) {
            return fields.write_line(event, &mut out);
        }
        let of_library = event.normalized_metadata();
        let metadata = of_library.as_ref().unwrap_or_else(|| event.metadata());
        let statement = self.hasher.hash_one((metadata.file(), metadata.line()));
        let shard = self.hasher.hash_one(SUBJECTS.iter().find_map(|name| fields.rest.get(name))) % SHARDS;

        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let bucket = buckets.entry((statement, shard)).or_insert_with(|| TokenBucket::full(now));
        let Some(dropped) = bucket.admit(now) else {
            drop(buckets);
            metrics::counter!("log_lines_dropped_total").increment(1);
            return Ok(());
        };
        if dropped > 0 {
            fields.rest.insert("dropped_lines", dropped.into());
        }
        let mut line = String::new();
        fields.write_line(event, &mut line)?;
        bucket.bytes -= line.len() as f64;
        out.write_str(&line)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tracing_log::log;
    use tracing_subscriber::filter::LevelFilter;
    use tracing_subscriber::fmt::writer::BoxMakeWriter;

    use super::*;

    #[test]
    fn no_statement_fills_the_log() {
        const LINES: usize = 10_000;
        let file = tempfile::NamedTempFile::new().unwrap();
        crate::start(LevelFilter::DEBUG, BoxMakeWriter::new(file.reopen().unwrap())).unwrap();
        for i in 0..LINES {
            tracing::error!(cause = "\u{1}".repeat(100), "failed");
            tracing::info!(proxy = "one", "reconnected");
            tracing::warn!(target: "h2", "ping");
            log::warn!(target: "rustls", "alert");
            log::warn!(target: "sled", "disk");
            tracing::info!(proxy = i, "connected");
            tracing::info!(author = "one", "committed");
            tracing::debug!("frame");
        }
        tracing::info_span!("task", name = "gossip").in_scope(|| {
            tracing::info!("sent");
            tracing::warn!("lost");
        });
        tracing::info_span!("request", method = "PUT", user = "bob").in_scope(|| {
            tracing::info!("audited");
            tracing::warn!("slow");
        });
        tracing::info_span!("xds", dataplane = "web").in_scope(|| {
            tracing::info!("admitted");
            tracing::warn!(proxy = "web", "rejected");
            tracing::warn!("late");
        });
        let text = std::fs::read_to_string(file.path()).unwrap();
        for (message, fields) in [
            ("audited", r#"{"request":{"method":"PUT"}}"#),
            ("slow", r#"{"request":{"method":"PUT","user":"bob"}}"#),
            ("rejected", r#"{"proxy":"web"}"#),
            ("late", r#"{"xds":{"dataplane":"web"}}"#),
        ] {
            assert!(text.contains(&format!("\t{message}\t{fields}\n")), "{message}");
        }
        assert!(text.contains("\tadmitted\n"));
        assert!(text.contains("\tsent\n") && text.contains("\tlost\t{\"task\":{\"name\":\"gossip\"}}\n"));
        let lines =
            |message| text.split_inclusive('\n').filter(move |line| line.split_whitespace().nth(3) == Some(message));
        for message in ["failed", "reconnected", "ping", "alert", "disk"] {
            let kib = lines(message).map(str::len).sum::<usize>() / 1024;
            assert!((128..160).contains(&kib), "{message}: {kib} KiB");
        }
        assert_eq!(["connected", "committed", "frame"].map(|message| lines(message).count()), [LINES; 3]);
    }

    #[test]
    fn the_next_line_says_how_many_were_dropped() {
        let start = Instant::now();
        let mut bucket = TokenBucket { bytes: -200.0, ..TokenBucket::full(start) };
        let admitted = [0, 1, 2, 86_400].map(|seconds| bucket.admit(start + Duration::from_secs(seconds)));
        assert_eq!(admitted, [None, None, Some(2), Some(0)]);
        assert!(bucket.bytes <= BURST_BYTES);
    }
}
