//! Starts the log.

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
