//! What lies in a directory, and in its `mod.rs`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::sources::{read, rust_files, shown};

/// The most source files of a directory.
const FILES_MAX: usize = 15;

/// These have one file a kind or policy, so they grow with Kuma.
const ONE_FILE_A_KIND: &[&str] = &["src/mesh/model/src/kinds", "src/mesh/xds/src/policies"];

/// Directories with more files. Those of tests have one file a scenario.
pub(crate) fn too_full() -> BTreeMap<String, usize> {
    let mut files = BTreeMap::new();
    let counted = |file: &PathBuf| !file.ends_with("mod.rs") && !file.ends_with("tests.rs");
    for file in rust_files().into_iter().filter(counted) {
        let directory = file.parent().map(shown).unwrap_or_default();
        if ONE_FILE_A_KIND.contains(&directory.as_str()) || directory.contains("/tests/") {
            continue;
        }
        *files.entry(format!("files in {directory}")).or_default() += 1;
    }
    files.retain(|_, count| *count > FILES_MAX);
    files
}

/// The `mod.rs` files with lines that are neither `mod`, `use`, attributes nor comments.
pub(crate) fn logic_in_mod_files() -> BTreeMap<String, usize> {
    let of = |path: String, text: &str| (format!("lines of logic in {path}"), logic(text));
    let files = rust_files().into_iter().filter(|file| file.ends_with("mod.rs"));
    files.map(|file| of(shown(&file), &read(&file))).filter(|(_, lines)| *lines > 0).collect()
}

fn logic(text: &str) -> usize {
    let mut lines = 0;
    let mut is_inside = false;
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")) {
        let item = line.strip_prefix("pub").map_or(line, |rest| rest.trim_start_matches(|c| c != ' ').trim_start());
        let begins = item.starts_with("use ") || item.starts_with("mod ") && item.ends_with(';');
        if is_inside || begins {
            // A `use` may go on over several lines.
            is_inside = !line.ends_with(';');
        } else if !line.starts_with('#') {
            lines += 1;
        }
    }
    lines
}

#[test]
fn logic_is_told_from_declarations() {
    let plain =
        "//! A head.\n\nmod a;\npub(crate) mod b;\n#[cfg(test)]\nmod tests;\npub use a::{\n    A,\n    B,\n};\n";
    assert_eq!(logic(plain), 0);
    assert_eq!(logic(&format!("{plain}\nfn run() {{\n    b::run();\n}}\n")), 3);
    assert_eq!(logic("mod tests {\n    use super::*;\n}\n"), 2);
}
