//! Values that several commands take.

use std::time::Duration;

use clap::ValueEnum;
use model::kinds::duration::{BadDuration, GoDuration};

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Columns for people.
    Table,
    Yaml,
    Json,
}

/// A non-negative duration in Go's format.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let parsed: GoDuration = text.parse().map_err(|error: BadDuration| error.to_string())?;
    if parsed.is_negative() { Err("must not be negative".to_owned()) } else { Ok(parsed.to_std()) }
}
