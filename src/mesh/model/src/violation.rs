//! What is wrong with an input: every violation with the path of its field.

use std::fmt;

/// One violation of an input.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Violation {
    /// Path of the field, as `spec.to[0].targetRef.kind` or `labels["kuma.io/zone"]`.
    pub field: String,
    /// What was expected.
    pub message: String,
}

/// How many violations are reported. More help nobody, and a large input may have millions.
pub const VIOLATIONS_MAX: usize = 100;

/// The message that follows the last reported violation.
const MORE: &str = "there are more violations, only the first 100 are listed";

/// A text that somebody else wrote, as one line for a terminal or a log: control characters become spaces.
pub fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// A text that can quote an input, without the middle if it is long. Its end often says what was expected.
pub fn shortened(text: String) -> String {
    const PART_LEN: usize = 2048;
    if text.len() <= 2 * PART_LEN + '…'.len_utf8() {
        return text;
    }
    format!(
        "{}…{}",
        &text[..text.floor_char_boundary(PART_LEN)],
        &text[text.ceil_char_boundary(text.len() - PART_LEN)..]
    )
}

/// The violations of an input, in the order in which they were found; of many the first [`VIOLATIONS_MAX`], and a
/// last entry without a field that says so.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations(pub Vec<Violation>);

impl Violations {
    /// No violation.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a violation.
    pub fn add(&mut self, field: impl Into<String>, message: impl Into<String>) {
        if self.0.len() < VIOLATIONS_MAX {
            self.0.push(Violation { field: shortened(field.into()), message: shortened(message.into()) });
        } else if self.0.len() == VIOLATIONS_MAX {
            self.0.push(Violation { field: String::new(), message: MORE.to_owned() });
        }
    }

    /// Whether further violations would not be told: then it is time to stop looking for them.
    pub fn is_full(&self) -> bool {
        self.0.len() > VIOLATIONS_MAX
    }

    /// Adds the violations of a nested value under `path`: `a` + `b` is `a.b`, `a` + `[0]` is `a[0]`.
    pub fn nest(&mut self, path: &str, inner: Violations) {
        if inner.is_empty() {
            return;
        }
        let path = &*shortened(path.to_owned());
        for v in inner.0 {
            let field = if path.is_empty() {
                v.field
            } else if v.field.is_empty() {
                path.to_owned()
            } else if v.field.starts_with('[') {
                format!("{path}{}", v.field)
            } else {
                format!("{path}.{}", v.field)
            };
            self.add(field, v.message);
        }
    }

    /// Adds the violations of `other` as they are.
    pub fn append(&mut self, other: Violations) {
        for v in other.0 {
            self.add(v.field, v.message);
        }
    }

    /// Whether there is no violation.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `Ok` when there is no violation.
    pub fn into_result(self) -> Result<(), Violations> {
        if self.is_empty() { Ok(()) } else { Err(self) }
    }
}

impl fmt::Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, v) in self.0.iter().enumerate() {
            if i > 0 {
                f.write_str("; ")?;
            }
            write!(f, "{}: {}", v.field, v.message)?;
        }
        Ok(())
    }
}

impl std::error::Error for Violations {}

#[cfg(test)]
mod tests {
    use super::*;

    fn many(count: usize) -> Violations {
        let mut found = Violations::new();
        for i in 0..count {
            found.add(format!("[{i}]"), "is wrong");
        }
        found
    }

    #[test]
    fn many_violations_are_truncated_with_a_note() {
        assert!(!many(VIOLATIONS_MAX).is_full());
        let mut nested = Violations::new();
        nested.nest("spec.to", many(1000));
        let mut appended = many(60);
        appended.append(many(60));
        for found in [many(1000), nested, appended] {
            assert!(found.is_full());
            assert_eq!(found.0.len(), VIOLATIONS_MAX + 1);
            let last = &found.0[VIOLATIONS_MAX];
            assert_eq!((last.field.as_str(), last.message.as_str()), ("", MORE));
        }
    }

    #[test]
    fn a_violation_quotes_little_of_a_long_input() {
        let long = format!("begin {} end", "ä".repeat(1 << 20));
        let mut found = Violations::new();
        found.add(&*long, &*long);
        found.nest(&long, many(1));
        for text in found.0.iter().map(|violation| &violation.field).chain([&found.0[0].message]) {
            assert!(text.len() < 5000 && text.starts_with("begin") && text.contains(" end"), "{text}");
        }
    }
}
