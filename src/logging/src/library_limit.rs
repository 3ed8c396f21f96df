//! Limits the lines of libraries that read from the network. `h2`, for one, warns of each unexpected frame, so a stranger could fill a disk.

use limits::LogLimit;
use tracing::{Event, Level, Subscriber};
use tracing_log::NormalizeEvent;
use tracing_subscriber::layer::{Context, Layer};

/// The crates that have a limit of their own. All others that use the crate `log` share the one of that name.
const LIBRARIES: [&str; 9] = ["axum", "h2", "hickory_proto", "hyper", "hyper_util", "log", "rustls", "tonic", "tower"];

/// A layer that drops further lines. Those of the level `debug` have no limit.
pub(crate) struct LibraryLimit([LogLimit; LIBRARIES.len()]);

impl LibraryLimit {
    pub(crate) fn new() -> Self {
        Self(LIBRARIES.map(|_| LogLimit::for_refusals()))
    }

    fn of(&self, target: &str) -> Option<&LogLimit> {
        let name = target.split_once("::").map_or(target, |(name, _)| name);
        self.0.get(LIBRARIES.iter().position(|library| *library == name)?)
    }
}

impl<S: Subscriber> Layer<S> for LibraryLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if *event.metadata().level() >= Level::DEBUG {
            return true;
        }
        let own = event.normalized_metadata().and_then(|metadata| self.of(metadata.target()));
        own.or_else(|| self.of(event.metadata().target())).is_none_or(LogLimit::allows)
    }
}

#[cfg(test)]
mod tests {
    use tracing_log::log;
    use tracing_subscriber::filter::LevelFilter;
    use tracing_subscriber::fmt::writer::BoxMakeWriter;

    #[test]
    fn libraries_that_read_from_the_network_write_few_lines() {
        let file = tempfile::NamedTempFile::new().unwrap();
        crate::start(LevelFilter::DEBUG, BoxMakeWriter::new(file.reopen().unwrap())).unwrap();
        for _ in 0..500 {
            tracing::warn!(target: "h2::proto::ping_pong", "ping");
            tracing::warn!(target: "h2::proto::streams", "reset");
            tracing::debug!(target: "h2", "frame");
            log::warn!(target: "rustls::server", "alert");
            log::warn!(target: "sled", "disk");
            tracing::warn!("ours");
        }
        let text = std::fs::read_to_string(file.path()).unwrap();
        let count = |message| text.lines().filter(|line| line.ends_with(message)).count();
        assert_eq!(["ping", "reset", "frame", "alert", "disk", "ours"].map(count), [60, 60, 500, 120, 120, 500]);
    }
}
