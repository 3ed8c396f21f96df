//! Runs Kuma's own data-driven test cases against this project. The tests are in `tests`, with one file for each family of
//! cases. This library finds the cases and counts the results.
//!
//! The cases are not part of this repository: the variable `KUMA_CASES` names a checkout of Kuma. Without it, every family is
//! reported as skipped.
//!
//! - `layout` maps each family to its directory.
//! - `obsolete` lists the cases whose subject was removed or deliberately changed. They still run, and their results must
//!   differ.
//! - `removed_fields` strips the fields of Kuma 2.x from the inputs, because this project rejects them.

mod layout;
mod obsolete;
pub mod removed_fields;

use std::path::{Path, PathBuf};

/// The directory of a family of cases. When `KUMA_CASES` is not set, reports the test as skipped and returns `None`.
///
/// # Panics
/// When `KUMA_CASES` lacks the family.
pub fn family_dir(family: &str) -> Option<PathBuf> {
    let Some(root) = std::env::var_os("KUMA_CASES") else {
        test_support::skip_optional("KUMA_CASES is not set");
        return None;
    };
    let dir = layout::locate(Path::new(&root), family);
    assert!(dir.is_dir(), "KUMA_CASES lacks the family {family}: {} is not a directory", dir.display());
    Some(dir)
}

/// The outcomes of the cases of a family.
#[derive(Debug, Default)]
pub struct Tally {
    outcomes: Vec<(String, Result<(), String>)>,
}

impl Tally {
    /// Records the outcome of one case.
    pub fn record(&mut self, case: &str, outcome: Result<(), String>) {
        self.outcomes.push((case.to_owned(), outcome));
    }

    /// Prints `<family>: N of M hold`, and the obsolete cases with their reasons.
    ///
    /// # Panics
    /// When no case ran, a case differs, or an obsolete case no longer differs.
    pub fn finish(self, family: &str) {
        assert!(!self.outcomes.is_empty(), "{family}: no cases found");
        let holds = self.outcomes.iter().filter(|(_, outcome)| outcome.is_ok()).count();
        println!("{family}: {holds} of {} hold", self.outcomes.len());
        let mut failures = Vec::new();
        for (case, outcome) in &self.outcomes {
            match (outcome, obsolete::reason(family, case)) {
                (Ok(()), None) => {}
                (Err(_), Some(reason)) => println!("  {case} is obsolete: {reason}"),
                (Ok(()), Some(_)) => failures.push(format!("--- {case}: holds, remove it from obsolete.rs")),
                (Err(why), None) => failures.push(format!("--- {case}: {why}")),
            }
        }
        assert!(failures.is_empty(), "{family}: {} cases fail\n{}", failures.len(), failures.join("\n"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "--- b: differs")]
    fn one_unlisted_difference_fails_its_family() {
        let mut tally = Tally::default();
        tally.record("a", Ok(()));
        tally.record("b", Err("differs".to_owned()));
        tally.finish("Example");
    }
}
