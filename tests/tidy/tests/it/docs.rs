//! The manual is complete, and the pages, headings, files and tests that documents and code refer to exist.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::sources::{SOURCE_DIRECTORIES, files_in, read, root, rust_files, shown};

/// About ten minutes of reading. Split a page that has more bytes; only reference pages may.
const PAGE_LEN_MAX: usize = 15 << 10;

/// Documents that name tests, and how many at least.
const DOCUMENTS: [(&str, usize); 3] =
    [("docs/develop/xds.md", 30), ("docs/develop/security-rules.md", 30), ("docs/develop/release.md", 20)];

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
    let mut named = 0;
    let mut missing = Vec::new();
    for document in &documents() {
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

#[test]
fn links_lead_to_pages_and_headings() {
    let book = root().join("docs").canonicalize().unwrap();
    let pages: BTreeMap<_, _> =
        documents().iter().map(|path| (path.canonicalize().unwrap(), anchors(&read(path)))).collect();
    let mut broken = Vec::new();
    for page in pages.keys() {
        for link in links(&read(page)) {
            let (path, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let target = if path.is_empty() { Ok(page.clone()) } else { page.with_file_name(path).canonicalize() };
            // The built book has no other files of the project.
            let is_reachable = |target: &Path| target.starts_with(&book) || !page.starts_with(&book);
            let has_anchor = |target: &Path| pages.get(target).is_some_and(|anchors| anchors.contains(anchor));
            if !target.is_ok_and(|target| is_reachable(&target) && (anchor.is_empty() || has_anchor(&target))) {
                broken.push(format!("{}: {link}", shown(page)));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn every_page_is_in_the_summary() {
    let summary = root().join("docs/SUMMARY.md");
    let listed: Vec<_> = links(&read(&summary)).iter().map(|link| summary.with_file_name(link)).collect();
    let mut pages = files_in(&["docs"], &["md"]);
    pages.retain(|page| *page != summary && !listed.contains(page));
    assert!(pages.is_empty(), "{pages:#?}");
}

#[test]
fn pages_are_short() {
    let mut pages = files_in(&["docs"], &["md"]);
    pages.retain(|page| !shown(page).starts_with("docs/reference/") && read(page).len() > PAGE_LEN_MAX);
    assert!(pages.is_empty(), "{pages:#?}");
}

#[test]
fn pages_that_code_names_exist() {
    let extensions = ["rs", "sh", "toml", "yaml", "json", "txt", "tpl", "go", "service"];
    let mut files = files_in(&SOURCE_DIRECTORIES, &extensions);
    files.extend(["Cargo.toml", "test.sh", "quickstart.sh"].map(|name| root().join(name)));
    let mut named = 0;
    let mut missing = Vec::new();
    for file in files {
        let text = read(&file);
        let words = text.split(|c: char| !c.is_alphanumeric() && !"/.-_#".contains(c));
        for word in words.map(|word| word.trim_matches(['.', '/', '#'])).filter(|word| word.starts_with("docs/")) {
            let Some((page, anchor)) = word.split_once(".md") else { continue };
            let page = root().join(format!("{page}.md"));
            named += 1;
            if !page.exists() || anchor.strip_prefix('#').is_some_and(|name| !anchors(&read(&page)).contains(name)) {
                missing.push(format!("{}: {word}", shown(&file)));
            }
        }
    }
    assert!(named > 20, "{named} pages");
    assert!(missing.is_empty(), "{missing:#?}");
}

fn documents() -> Vec<PathBuf> {
    let others = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md", "CHANGELOG.md"];
    files_in(&["docs"], &["md"]).into_iter().chain(others.map(|name| root().join(name))).collect()
}

/// The targets of the relative links outside of code.
fn links(page: &str) -> Vec<String> {
    let without = |text: String, delimiter: &str| text.split(delimiter).step_by(2).collect();
    let prose: String = ["```", "``", "`"].into_iter().fold(page.to_owned(), without);
    let targets = prose.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    targets.filter(|target| !target.contains("://")).map(str::to_owned).collect()
}

/// The anchors that mdBook gives to the headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let headings = page.split("```").step_by(2).flat_map(str::lines).filter(|line| line.starts_with('#'));
    let titles = headings.map(|line| line.trim_start_matches('#').trim().to_lowercase().replace(' ', "-"));
    titles.map(|title| title.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")).collect()
}
