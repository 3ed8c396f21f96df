//! What prevents an import, and what behaves differently after it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Messages, each with all resources or settings that it is about.
#[derive(Debug, Default)]
pub(crate) struct ImportReport {
    errors: BTreeMap<String, BTreeSet<String>>,
    differences: BTreeMap<String, BTreeSet<String>>,
}

impl ImportReport {
    /// Adds something that prevents the import.
    pub(crate) fn error(&mut self, subject: impl fmt::Display, message: impl Into<String>) {
        self.errors.entry(message.into()).or_default().insert(subject.to_string());
    }

    /// Adds something that the operator should know.
    pub(crate) fn difference(&mut self, subject: impl fmt::Display, message: impl Into<String>) {
        self.differences.entry(message.into()).or_default().insert(subject.to_string());
    }

    pub(crate) fn error_count(&self) -> usize {
        self.errors.len()
    }
}

impl fmt::Display for ImportReport {
    /// Errors come last, where a terminal still shows them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Users of Kuma have written parts of the texts.
        for (title, messages) in [("DIFFERENT", &self.differences), ("ERROR", &self.errors)] {
            for (message, subjects) in messages {
                writeln!(f, "{title}: {}", model::printable(message))?;
                subjects.iter().try_for_each(|subject| writeln!(f, "  {}", model::printable(subject)))?;
            }
        }
        Ok(())
    }
}
