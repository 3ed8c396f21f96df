//! Starts the log.

use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

use anyhow::{Result, bail};
use logging::Limits;
use tracing_subscriber::filter::LevelFilter;

use crate::settings::flags::LogFlags;

/// Starts logging.
///
/// # Errors
/// An unknown level, or a file that cannot be opened.
pub(crate) fn start(flags: &LogFlags) -> Result<()> {
    let level = match flags.log_level.as_str() {
        "off" => LevelFilter::OFF,
        "info" => LevelFilter::INFO,
        "debug" => LevelFilter::DEBUG,
        other => bail!("--log-level: unknown log level {other:?}; use off, info or debug"),
    };
    let limits = Limits::from_flags(flags.log_max_size, flags.log_max_retained_files, flags.log_max_age);
    let writer = logging::writer("kuma-dp", &flags.log_output_path, limits)?;
    logging::start(level, writer)
}

/// Lets each message of a retry loop through once in ten minutes.
#[derive(Debug, Default)]
pub(crate) struct RepeatFilter(VecDeque<(String, Instant)>);

impl RepeatFilter {
    const REMINDER: Duration = Duration::from_mins(10);
    /// Enough for a different error of each replica. Beyond it, the oldest message is logged again.
    const MESSAGES_MAX: usize = 16;

    /// Whether to log this message now.
    pub(crate) fn allows(&mut self, message: &str) -> bool {
        let is_new = !self.0.iter().any(|(known, at)| known == message && at.elapsed() < Self::REMINDER);
        if is_new {
            self.0.push_front((message.to_owned(), Instant::now()));
            self.0.truncate(Self::MESSAGES_MAX);
        }
        is_new
    }
}
