//! Values that several commands take.

use std::time::Duration;

use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use model::kinds::duration::{BadDuration, GoDuration};

/// Output formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Text for people; tables fit 120 columns
    Table,
    /// The same with all columns in full
    Wide,
    Yaml,
    Json,
}

impl Format {
    /// Whether it is for people.
    pub(crate) fn is_text(self) -> bool {
        matches!(self, Self::Table | Self::Wide)
    }
}

/// Parses the format of a command that prints only text.
pub(super) fn text_format() -> impl TypedValueParser<Value = Format> {
    PossibleValuesParser::new(["table", "wide"]).map(|name| if name == "wide" { Format::Wide } else { Format::Table })
}

/// A non-negative duration in Go's format.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    let parsed: GoDuration = text.parse().map_err(|error: BadDuration| error.to_string())?;
    if parsed.is_negative() { Err("must not be negative".to_owned()) } else { Ok(parsed.to_std()) }
}
