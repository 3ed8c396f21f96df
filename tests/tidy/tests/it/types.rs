//! Rules for types: a public name has one meaning in the workspace, and the methods of a type are in few files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::sources::{read, rust_files, shown};

/// The most files that have methods of one type.
const IMPL_FILES_MAX: usize = 12;

/// Names that several public types have.
pub(crate) fn named_twice() -> BTreeMap<String, usize> {
    let mut types = BTreeMap::new();
    for file in rust_files() {
        for name in read(&file).lines().filter_map(public_type) {
            *types.entry(format!("public types called {name}")).or_default() += 1;
        }
    }
    types.retain(|_, count| *count > 1);
    types
}

/// The type that a line declares for everybody.
fn public_type(line: &str) -> Option<&str> {
    let declared = line.trim_start().strip_prefix("pub ")?;
    let (kind, rest) = declared.split_once(' ')?;
    let name = rest.split(|c: char| !c.is_alphanumeric() && c != '_').next()?;
    let is_type = matches!(kind, "struct" | "enum" | "trait" | "type" | "union");
    (is_type && name.starts_with(char::is_uppercase)).then_some(name)
}

/// The types whose inherent `impl` blocks are in too many files of their crate, with the number of these files.
pub(crate) fn with_scattered_methods() -> BTreeMap<String, usize> {
    let mut crates = BTreeMap::<_, Vec<_>>::new();
    for file in rust_files() {
        let root = file.ancestors().find(|directory| directory.join("Cargo.toml").is_file()).map(Path::to_owned);
        crates.entry(root.unwrap_or_default()).or_default().push(read(&file));
    }
    let mut found = BTreeMap::new();
    for (root, texts) in &crates {
        for (name, count) in count_impl_files(texts).into_iter().filter(|(_, count)| *count > IMPL_FILES_MAX) {
            found.insert(format!("files with methods of {name} in {}", shown(root)), count);
        }
    }
    found
}

/// The number of files with inherent `impl` blocks, by type. Files that each declare a type of the same name count as one.
fn count_impl_files(texts: &[String]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    let mut declared = BTreeSet::new();
    for text in texts {
        for name in text.lines().filter_map(inherent_impl).collect::<BTreeSet<_>>() {
            if !declares(text, name) || declared.insert(name) {
                *counts.entry(name).or_default() += 1;
            }
        }
    }
    counts
}

fn declares(text: &str, name: &str) -> bool {
    text.lines().filter(|line| !line.trim_start().starts_with("//")).any(|line| {
        let words: Vec<_> = line.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
        words.windows(2).any(|pair| matches!(pair[0], "struct" | "enum") && pair[1] == name)
    })
}

/// The type whose inherent `impl` block begins on a line.
fn inherent_impl(line: &str) -> Option<&str> {
    let header = line.trim_start().strip_prefix("impl").filter(|rest| rest.starts_with([' ', '<']))?;
    if header.contains(" for ") {
        return None;
    }
    // Generic parameters end at the first space outside their brackets. The arrow of a function bound is no bracket.
    let mut depth = 0;
    let mut previous = ' ';
    let start = header.find(|character| {
        match character {
            '<' => depth += 1,
            '>' if previous != '-' => depth -= 1,
            _ => {}
        }
        previous = character;
        depth == 0 && character == ' '
    })?;
    header[start + 1..].split(['<', ' ']).next()?.rsplit("::").next()
}

#[test]
fn inherent_impls_are_told_from_those_of_traits() {
    for (line, expected) in [
        ("impl View {", Some("View")),
        ("    impl Context<'_> {", Some("Context")),
        ("impl<'a, F: Fn(u8) -> Vec<u8>> crate::Context<'a, F> {", Some("Context")),
        ("impl<S> Store<S>", Some("Store")),
        ("impl Default for View {", None),
        ("impl<T> From<T> for View {", None),
        ("implicit = true;", None),
        ("/// impl View {", None),
    ] {
        assert_eq!(inherent_impl(line), expected, "{line}");
    }
}

#[test]
fn each_file_counts_once_and_namesakes_do_not_add_up() {
    let texts = [
        "pub struct View;\nimpl View {}\nimpl View {}",
        "impl View {}",
        "impl Clone for View {}",
        "struct Search<'a>(&'a str);\nimpl Search<'_> {}",
        "enum Search {}\nimpl Search {}",
    ]
    .map(str::to_owned);
    assert_eq!(count_impl_files(&texts), BTreeMap::from([("Search", 1), ("View", 2)]));
}
