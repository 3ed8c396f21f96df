//! Tests and files that documents name exist.

use crate::sources::{read, root, rust_files, shown};

/// Documents that name tests, and how many at least.
const DOCUMENTS: [(&str, usize); 2] = [("docs/develop/xds.md", 30), ("docs/develop/security-rules.md", 30)];

#[test]
fn tests_that_documents_name_exist() {
    let sources: String = rust_files().iter().map(|file| read(file)).collect();
    let exists = |name: &str| ["(", "<"].iter().any(|after| sources.contains(&format!("fn {name}{after}")));
    for (path, least) in DOCUMENTS {
        let document = read(&root().join(path));
        let quoted = document.split('`').skip(1).step_by(2);
        let names: Vec<_> = quoted.filter(|name| name.matches('_').count() > 3 && is_lower(name)).collect();
        assert!(names.len() >= least, "{path} names {} tests", names.len());
        let missing: Vec<_> = names.iter().filter(|name| !exists(name)).collect();
        assert!(missing.is_empty(), "{path}: {missing:?}");
    }
}

/// Whether it can be the name of a test; environment variables are in capitals, metrics begin with `kuma_`.
fn is_lower(name: &str) -> bool {
    !name.starts_with("kuma_") && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

#[test]
fn files_that_documents_name_exist() {
    let tops = ["src/", "raft/", "actors/", "zones/", "deploy/", "tests/", "docs/"];
    let docs = std::fs::read_dir(root().join("docs")).expect("a directory of the project");
    let mut documents: Vec<_> = docs.map(|entry| entry.expect("an entry").path()).collect();
    documents.extend(["README.md", "ARCHITECTURE.md"].map(|name| root().join(name)));
    let (mut named, mut missing) = (0, Vec::new());
    for document in documents.iter().filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
        let text = read(document);
        let quoted = text.split('`').skip(1).step_by(2).filter(|name| tops.iter().any(|top| name.starts_with(top)));
        for path in quoted.filter(|name| !name.contains([' ', '*', '<', '{'])) {
            named += 1;
            if !root().join(path).exists() {
                missing.push(format!("{}: {path}", shown(document)));
            }
        }
    }
    assert!(named > 50, "{named} files");
    assert!(missing.is_empty(), "{missing:#?}");
}
