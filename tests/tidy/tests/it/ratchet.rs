//! Rules that the tree does not hold everywhere yet: today's exceptions are listed, and the list may only
//! shrink.

use std::collections::BTreeMap;

use crate::sources::{read, root};
use crate::{directories, imports, length, types};

/// The variable that takes what was fixed off the list. It adds nothing.
const UPDATE: &str = "UPDATE_RATCHET";

/// What breaks a rule now, and by how much.
fn exceptions() -> BTreeMap<String, usize> {
    let mut all = length::too_long();
    all.extend(directories::too_full());
    all.extend(directories::logic_in_mod_files());
    all.extend(types::named_twice());
    all.extend(types::with_scattered_methods());
    all.extend(imports::circles());
    all
}

#[test]
fn exceptions_only_become_fewer() {
    let path = root().join("tests/tidy/ratchet.txt");
    let found = exceptions();
    let known: BTreeMap<String, usize> = read(&path)
        .lines()
        .filter_map(|line| line.split_once(' '))
        .filter_map(|(count, what)| Some((what.to_owned(), count.parse().ok()?)))
        .collect();
    let grown: Vec<_> = found
        .iter()
        .filter(|(what, count)| known.get(*what).is_none_or(|allowed| *count > allowed))
        .map(|(what, count)| format!("{what}: {count}"))
        .collect();
    assert!(
        grown.is_empty(),
        "a file has at most 500 lines, a function 100, a directory 15 files; `mod.rs` holds no logic, a public type has a \
         name of its own, a type has methods in at most 12 files, and neither files of different directories nor top-level \
         modules import each other in a circle: {grown:#?}"
    );
    if std::env::var_os(UPDATE).is_some() {
        let text: String = found.iter().map(|(what, count)| format!("{count} {what}\n")).collect();
        std::fs::write(&path, text).expect("the list can be written");
        return;
    }
    let fixed: Vec<_> = known.iter().filter(|(what, count)| found.get(*what) != Some(*count)).collect();
    assert!(fixed.is_empty(), "these have become fewer, shorten the list with {UPDATE}=1: {fixed:#?}");
}
