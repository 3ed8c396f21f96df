//! Starts the log, with levels that can be changed while it runs.

use anyhow::{Result, anyhow};
use logging::Limits;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::{Layer, reload};

use crate::cli::LogFlags;
use crate::log_levels::{self, LogLevels};
use crate::span_export::SpanExport;

/// Starts logging, and passes spans to `export`. The returned value changes levels later.
///
/// # Errors
/// If the level is unknown or the log file cannot be opened.
pub(crate) fn start(flags: &LogFlags, export: Option<&SpanExport>) -> Result<LogLevels> {
    let level = log_levels::level(&flags.log_level)
        .map_err(|_| anyhow!("--log-level: unknown log level {:?}; use off, info or debug", flags.log_level))?;
    let limits = Limits::from_flags(flags.log_max_size, flags.log_max_retained_files, flags.log_max_age);
    let writer = logging::writer("kuma-cp", &flags.log_output_path, limits)?;
    // openraft logs each lost message several times and as an error. The crate `raft` logs which replicas
    // do not answer, who leads, and why a replica stops.
    let openraft = if level <= LevelFilter::INFO { LevelFilter::OFF } else { level };
    let sled = level.min(LevelFilter::WARN);
    // rustls warns of each client that names an IP address as the server, as Envoy and Go do.
    let rustls = if level <= LevelFilter::INFO { level.min(LevelFilter::ERROR) } else { level };
    let levels = [("openraft", openraft), ("sled", sled), ("rustls", rustls)];
    let base = Targets::new().with_default(level).with_targets(levels);
    let (filter, handle) = reload::Layer::new(base.clone());
    // The outer layer decides the highest level that is logged, so the filter must come last.
    logging::start(Layer::and_then(export.map(SpanExport::build_layer), filter), writer)?;
    export.iter().for_each(|export| export.log_start());
    Ok(LogLevels::new(handle, base))
}
