//! Sets up the log of `kuma-cp` and `kuma-dp`, and reports their status to systemd. The log has Kuma's console format, and
//! goes to standard error or to rotating files.
//!
//! - `line` formats a log line, and `spans` adds the fields of the enclosing tracing spans.
//! - `rate` limits how much each log statement writes, so that no client can fill the disk.
//! - [`RepeatFilter`] keeps retries from filling the log.
//! - `rotate` rotates the log file, and deletes old files.
//! - `systemd_state` tells systemd the state of the process (`sd_notify`).

mod line;
mod rate;
mod repeat_filter;
mod rotate;
mod spans;
mod systemd_state;

use std::path::Path;
use std::sync::Mutex;

use anyhow::{Context, Result};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry};

pub use line::ConsoleLine;
use rate::LimitedLines;
pub use repeat_filter::RepeatFilter;
pub use rotate::{Limits, RotatingFile};
pub use systemd_state::SystemdState;

/// The `target` of the lines of the audit log.
pub const AUDIT_LOG: &str = "audit";

/// Starts the log of a server: what `filter` lets pass is written to `writer`, at a limited rate for each statement.
///
/// # Errors
/// If it was started before.
pub fn start(filter: impl Layer<Registry> + Send + Sync, writer: BoxMakeWriter) -> Result<()> {
    let lines = tracing_subscriber::fmt::layer().with_writer(writer).event_format(LimitedLines::default());
    // `SpanFields` keeps the fields of spans, so they need not be formatted as text too.
    let lines = lines.fmt_fields(tracing_subscriber::fmt::format::debug_fn(|_, _, _| Ok(())));
    let subscriber = tracing_subscriber::registry().with(filter).with(spans::SpanFields).with(lines);
    subscriber.try_init().context("logging was started twice")
}

/// Opens the log: the file at `path`, or standard error if `path` is empty. The name of the file is printed on
/// standard output, as in Kuma.
///
/// # Errors
/// If the file cannot be opened.
pub fn writer(program: &str, path: &str, limits: Limits) -> Result<BoxMakeWriter> {
    if path.is_empty() {
        return Ok(BoxMakeWriter::new(std::io::stderr));
    }
    let path = std::path::absolute(Path::new(path))?;
    println!("{program}: logs will be stored in {path:?}");
    let file = RotatingFile::open(&path, limits);
    let file = file.with_context(|| format!("--log-output-path: could not open {path:?}"))?;
    Ok(BoxMakeWriter::new(Mutex::new(file)))
}
