//! Each code of `kumactl check` is in the catalog, from which the page with all codes is generated, and a test names it.

use std::collections::BTreeSet;

use crate::sources::{read, root, rust_files, shown};

/// `NoLeader` and `NO_LEADER` are the same code.
fn normalized(word: &str) -> String {
    word.replace('_', "").to_ascii_uppercase()
}

fn list_documented_codes() -> Vec<String> {
    let page = read(&root().join("docs/reference/reasons.md"));
    page.lines().filter_map(|line| line.strip_prefix("### ")).map(str::to_owned).collect()
}

/// The name in an entry of `declare_codes!`.
fn find_declared_code(line: &str) -> Option<&str> {
    let (_, name) = ["Error", "Warning"].iter().find_map(|severity| line.split_once(&format!(" = {severity} \"")))?;
    name.split('"').next()
}

#[test]
fn the_catalog_has_each_declared_code() {
    let documented = list_documented_codes();
    let mut declared = Vec::new();
    for file in rust_files() {
        declared.extend(read(&file).lines().filter_map(find_declared_code).map(str::to_owned));
    }
    assert!(declared.len() > 50, "{declared:?}");
    declared.retain(|code| !documented.contains(code));
    assert!(
        declared.is_empty(),
        "add {declared:?} to src/operations/diagnostics/src/check/catalog.rs, and update its page"
    );
}

#[test]
fn a_test_expects_each_code() {
    let mut words = BTreeSet::new();
    for file in rust_files() {
        let text = read(&file);
        let is_test = shown(&file).split('/').any(|part| ["tests", "tests.rs"].contains(&part));
        let tests = if is_test { &text } else { text.split_once("#[cfg(test)]\nmod tests {").unwrap_or_default().1 };
        let code = tests.lines().filter(|line| !line.trim_start().starts_with("//"));
        let all = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
        words.extend(all.filter(|word| word.starts_with(char::is_uppercase)).map(normalized));
    }
    let mut codes = list_documented_codes();
    assert!(!codes.is_empty());
    codes.retain(|code| !words.contains(&normalized(code)));
    assert!(codes.is_empty(), "write a test that provokes each of {codes:?}");
}
