//! Limits the lines of libraries that read from the network. `h2`, for one, warns of each unexpected frame, so a stranger could fill a disk.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The crates whose lines are limited. All that use the crate `log`, such as rustls, have that name here.
const LIBRARIES: [&str; 8] = ["axum", "h2", "hickory_proto", "hyper", "hyper_util", "log", "tonic", "tower"];
/// Each may write so many lines in this time.
const LINES_MAX: usize = 120;
const PERIOD: Duration = Duration::from_secs(60);

/// A layer that drops further lines. Those of the level `debug` have no limit.
#[derive(Debug, Default)]
pub struct LibraryLimit([Mutex<Written>; LIBRARIES.len()]);

#[derive(Debug, Default)]
struct Written {
    since: Option<Instant>,
    lines: usize,
}

impl LibraryLimit {
    fn allows(&self, target: &str, now: Instant) -> bool {
        let name = target.split_once("::").map_or(target, |(name, _)| name);
        let Some((_, written)) = LIBRARIES.iter().zip(&self.0).find(|(library, _)| **library == name) else {
            return true;
        };
        let mut written = written.lock().unwrap_or_else(PoisonError::into_inner);
        if written.since.is_none_or(|since| now >= since + PERIOD) {
            *written = Written { since: Some(now), lines: 0 };
        }
        written.lines += 1;
        written.lines <= LINES_MAX
    }
}

impl<S: Subscriber> Layer<S> for LibraryLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        *event.metadata().level() >= Level::DEBUG || self.allows(event.metadata().target(), Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_that_read_from_the_network_write_few_lines() {
        let (limit, start) = (LibraryLimit::default(), Instant::now());
        for now in [start, start + PERIOD] {
            for (target, lines) in
                [("h2::proto::ping_pong", LINES_MAX), ("h2", 0), ("log", LINES_MAX), ("logging", 500)]
            {
                assert_eq!((0..500).filter(|_| limit.allows(target, now)).count(), lines, "{target}");
            }
        }
    }
}
