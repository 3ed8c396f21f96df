//! `ARCHITECTURE.md` and the documentation of crates name only what exists.

use crate::sources::{SOURCE_DIRECTORIES, read, root, rust_files, shown};

#[test]
fn the_paths_in_the_map_exist() {
    let page = read(&root().join("ARCHITECTURE.md"));
    let is_path = |word: &&str| word.split_once('/').is_some_and(|(top, _)| SOURCE_DIRECTORIES.contains(&top));
    let paths: Vec<_> = page.split('`').filter(is_path).collect();
    assert!(paths.len() > 40, "{paths:?}");
    let missing: Vec<_> = paths.iter().filter(|path| !root().join(path).exists()).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn the_directories_that_a_crate_lists_exist() {
    let mut listed = 0;
    let mut missing = Vec::new();
    for file in rust_files().iter().filter(|file| file.ends_with("lib.rs") || file.ends_with("main.rs")) {
        let text = read(file);
        let table = text.lines().skip_while(|line| !line.starts_with("//! | directory |")).skip(2);
        for name in table.map_while(|line| line.strip_prefix("//! | `")?.split('`').next()) {
            listed += 1;
            let path = file.with_file_name(name);
            if !path.exists() && !path.with_extension("rs").exists() {
                missing.push(format!("{}: {name}", shown(file)));
            }
        }
    }
    assert!(listed > 50, "{listed} directories");
    assert!(missing.is_empty(), "{missing:#?}");
}
