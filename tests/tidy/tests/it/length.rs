//! What is too long to be read at a sitting.

use std::collections::BTreeMap;

use crate::sources::{read, rust_files, shown};

/// The most lines of a file.
const FILE_LINES_MAX: usize = 500;

/// The most lines of a function.
const FUNCTION_LINES_MAX: usize = 100;

/// Files and functions that are longer, by `path` and `path::function`, with their lines.
pub(crate) fn too_long() -> BTreeMap<String, usize> {
    let mut long = BTreeMap::new();
    for file in rust_files() {
        let text = read(&file);
        let lines = text.lines().count();
        if lines > FILE_LINES_MAX {
            long.insert(shown(&file), lines);
        }
        for (name, lines) in functions(&text) {
            if lines > FUNCTION_LINES_MAX {
                long.insert(format!("{}::{name}", shown(&file)), lines);
            }
        }
    }
    long
}

/// The functions of a formatted file, by the indentation of their closing brace.
fn functions(text: &str) -> Vec<(String, usize)> {
    let lines: Vec<_> = text.lines().collect();
    let mut found = Vec::new();
    for (start, line) in lines.iter().enumerate() {
        let trimmed = line.trim_start();
        let Some(at) = trimmed.find("fn ").filter(|at| is_signature(&trimmed[..*at])) else { continue };
        let opens = lines[start..].iter().find(|line| line.ends_with(['{', ';', '}']));
        if opens.is_none_or(|line| !line.ends_with('{')) {
            continue;
        }
        let indent = line.len() - trimmed.len();
        let close = format!("{}}}", " ".repeat(indent));
        let Some(end) = lines[start..].iter().position(|line| *line == close) else { continue };
        let name = trimmed[at + 3..].split(['(', '<']).next().unwrap_or_default();
        found.push((name.to_owned(), end + 1));
    }
    found
}

/// Whether only visibility and qualifiers stand before `fn`.
fn is_signature(before: &str) -> bool {
    before.split_whitespace().all(|word| {
        matches!(word, "pub" | "const" | "async" | "extern" | "default")
            || word.starts_with("pub(")
            || word.ends_with(')')
    })
}
