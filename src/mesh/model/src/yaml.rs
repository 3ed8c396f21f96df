//! YAML documents as JSON values, read and written as the Go tools of the field do.
//!
//! Reading follows YAML 1.1 (`yes` is a boolean, `0644` is octal), merges `<<` and takes the last
//! of equal keys. Writing sorts
//! keys, does not indent lists under their key, and quotes what a YAML 1.1 reader would take for
//! something else than text.

use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

mod cost;
mod write;

pub use write::{to_string, to_string_multiple};

/// How many nodes all aliases of a text may stand for together. Merging a long map a thousand times takes
/// seconds, and a text of a few kilobytes.
const ALIASED_NODES_MAX: usize = 20_000;

/// How many bytes aliases may add to the texts of a document.
const ALIASED_BYTES_MAX: usize = 1 << 20;

/// The same two limits for each byte of the text, because one resource can contain thousands of short texts.
const ALIASED_NODES_BY_BYTE: usize = 2;
const ALIASED_BYTES_BY_BYTE: usize = 32;

/// How many `<<` a text may have.
const MERGES_MAX: usize = 1000;

/// Text that is not YAML.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BadYaml {
    /// The message of the parser.
    pub message: String,
}

/// Reads all documents; empty ones are left out. JSON is YAML too.
///
/// # Errors
/// [`BadYaml`] for malformed text, and documents that exhaust the limits on
/// nesting, tags, merges and aliases.
pub fn read_all(text: &str) -> Result<Vec<Value>, BadYaml> {
    parse(text, DuplicateKeyPolicy::LastWins)
}

fn parse(text: &str, duplicates: DuplicateKeyPolicy) -> Result<Vec<Value>, BadYaml> {
    let aliased_nodes = ALIASED_NODES_MAX.min(text.len().saturating_mul(ALIASED_NODES_BY_BYTE));
    let aliased_bytes = ALIASED_BYTES_MAX.min(text.len().saturating_mul(ALIASED_BYTES_BY_BYTE));
    cost::check(text, aliased_nodes).map_err(|why| BadYaml { message: why.to_string() })?;
    let options = serde_saphyr::options! {
        legacy_octal_numbers: true,
        duplicate_keys: duplicates,
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_merge_keys: MERGES_MAX,
            // An escape sequence is at least half as long as the character that it stands for.
            max_total_scalar_bytes: aliased_bytes.saturating_add(text.len().saturating_mul(2)),
        },
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: aliased_nodes },
    };
    serde_saphyr::from_multiple_with_options::<Value>(text, options)
        .map_err(|error| BadYaml { message: describe(&error) })
        .map(|documents| documents.into_iter().filter(|document| !document.is_null()).collect())
}

fn describe(error: &serde_saphyr::Error) -> String {
    match error {
        // The default message recommends an option of the parser.
        serde_saphyr::Error::DuplicateMappingKey { .. } => {
            error.render_with_formatter(&serde_saphyr::UserMessageFormatter)
        }
        _ => error.to_string(),
    }
}

/// Reads exactly one document; `Null` when there is none.
///
/// # Errors
/// As [`read_all`], and when there are several documents.
pub fn read(text: &str) -> Result<Value, BadYaml> {
    single(read_all(text)?)
}

/// As [`read`], for text that a user wrote.
///
/// # Errors
/// As [`read`], and when a key occurs twice in a mapping.
pub fn read_strict(text: &str) -> Result<Value, BadYaml> {
    single(parse(text, DuplicateKeyPolicy::Error)?)
}

fn single(mut documents: Vec<Value>) -> Result<Value, BadYaml> {
    match documents.len() {
        0 => Ok(Value::Null),
        1 => Ok(documents.remove(0)),
        n => Err(BadYaml { message: format!("expected one document, got {n}") }),
    }
}

#[cfg(test)]
mod tests;
