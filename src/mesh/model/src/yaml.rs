//! Reads and writes YAML. JSON is YAML too.
//!
//! [`parse`] is for what people write. It refuses what is ambiguous, and its [`Node`]s know their lines and spelling.
//! [`read`] is for texts of programs and for stored ones, and reads as Go's tools do: YAML 1.1 (`yes` is a boolean, `0644` is
//! octal), and the last of equal keys. Both have the same limits.

use serde_json::Value;

use self::compose::{Author, compose};
use crate::schema::Schema;

mod compose;
mod node;
mod scalar;
mod write;

pub use node::{BadYaml, Node};
pub use write::{to_string, to_string_multiple};

/// Parses the documents that a person wrote; empty ones are left out.
///
/// # Errors
/// For malformed text, a duplicate key, an unknown tag, and text past the limits on nesting, merges and aliases.
pub fn parse_all(text: &str) -> Result<Vec<Node>, BadYaml> {
    // Files that `cat` has joined keep their byte order marks, and a longer line of dashes is a separator too.
    let lines = text.split_inclusive('\n').map(|line| line.trim_start_matches('\u{feff}')).flat_map(|line| {
        let rest = line.trim_start_matches('-');
        let is_separator = line.starts_with("---") && !rest.starts_with(char::is_alphanumeric);
        if is_separator { ["--- ", rest] } else { ["", line] }
    });
    compose(&String::from_iter(lines), Author::Person)
}

/// Parses one document, which may be empty.
///
/// # Errors
/// As [`parse_all`], and when there are several documents.
pub fn parse(text: &str) -> Result<Node, BadYaml> {
    take_single(parse_all(text)?)
}

/// Parses one document that has no schema, such as the values of a chart.
///
/// # Errors
/// Those of [`parse`] and [`Node::to_json`].
pub fn read_strict(text: &str) -> Result<Value, BadYaml> {
    parse(text)?.to_json(Schema::any())
}

/// Reads all documents; empty ones are left out.
///
/// # Errors
/// For malformed text, and text past the limits.
pub fn read_all(text: &str) -> Result<Vec<Value>, BadYaml> {
    Ok(compose(text, Author::Program)?.iter().map(|node| node.guess_json(Schema::any())).collect())
}

/// Reads exactly one document; `Null` when there is none.
///
/// # Errors
/// As [`read_all`], and when there are several documents.
pub fn read(text: &str) -> Result<Value, BadYaml> {
    Ok(take_single(compose(text, Author::Program)?)?.guess_json(Schema::any()))
}

fn take_single(mut documents: Vec<Node>) -> Result<Node, BadYaml> {
    match &documents[..] {
        [_, second, ..] => Err(BadYaml::new(second.line(), format!("expected one document, got {}", documents.len()))),
        _ => Ok(documents.pop().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests;
