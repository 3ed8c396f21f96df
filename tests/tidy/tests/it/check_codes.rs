//! A test names each code of `kumactl check`. The page with all codes is generated from them.

use std::collections::BTreeSet;

use crate::sources::{read, root, rust_files, shown};

/// `NoLeader` and `NO_LEADER` are the same code.
fn normalized(word: &str) -> String {
    word.replace('_', "").to_ascii_uppercase()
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
    let page = read(&root().join("docs/reference/reasons.md"));
    let mut codes: Vec<_> = page.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    assert!(!codes.is_empty());
    codes.retain(|code| !words.contains(&normalized(code)));
    assert!(codes.is_empty(), "write a test that provokes each of {codes:?}");
}
