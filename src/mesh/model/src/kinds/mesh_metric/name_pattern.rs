//! Regular expressions that select metrics by their names.

use regex_automata::meta::Regex;
use regex_automata::util::syntax;
use regex_syntax::ast::RepetitionRange::{AtLeast, Bounded, Exactly};
use regex_syntax::ast::{self, Ast, Flag, RepetitionKind};

/// Maximum length of an expression, in bytes. [`SIZE_MAX`] is checked only after the whole text is translated.
const LEN_MAX: usize = 4096;
/// The same with all repetitions written out. The time to compile follows this, and not the memory of the result.
const EXPANDED_LEN_MAX: usize = 8192;
/// Memory of a compiled expression, in bytes. Short ones with repetitions would otherwise take megabytes, and
/// milliseconds, each.
const SIZE_MAX: usize = 64 << 10;

/// Why an expression is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// Its syntax is wrong, or it needs too much memory.
    #[error("invalid regex")]
    Invalid,
    /// Its text is too long.
    #[error("must not be longer than {LEN_MAX} bytes")]
    TooLong,
}

/// A compiled expression.
#[derive(Clone, Debug)]
pub struct NamePattern(Regex);

impl NamePattern {
    /// Whether a part of the name matches.
    pub fn is_match(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

/// A regular expression for names of metrics. These are ASCII, and classes as `\w` are as well, as in Go.
///
/// # Errors
/// [`PatternError`].
pub fn metric_name_pattern(text: &str) -> Result<NamePattern, PatternError> {
    checked_len(text)?;
    // The search for literals and the tables of automata can take milliseconds for a short text, and names are too short to gain from them.
    let config = Regex::config()
        .nfa_size_limit(Some(SIZE_MAX))
        .utf8_empty(false)
        .auto_prefilter(false)
        .onepass(false)
        .dfa(false);
    let built = Regex::builder().configure(config).syntax(syntax::Config::new().unicode(false).utf8(false)).build(text);
    built.map(NamePattern).map_err(|_| PatternError::Invalid)
}

/// The length of an expression with its repetitions written out, in bytes. One that is refused without being compiled counts as its text.
pub(super) fn written_out_len(text: &str) -> usize {
    checked_len(text).unwrap_or_default().max(text.len())
}

/// Checks all that is known without compiling an expression, and returns its length with its repetitions written out.
fn checked_len(text: &str) -> Result<usize, PatternError> {
    if text.len() > LEN_MAX {
        return Err(PatternError::TooLong);
    }
    let parsed = ast::parse::Parser::new().parse(text).map_err(|_| PatternError::Invalid)?;
    ast::visit(&parsed, WithoutUnicode)?;
    Some(expanded_len(&parsed)).filter(|len| *len <= EXPANDED_LEN_MAX).ok_or(PatternError::Invalid)
}

/// The parser limits the depth.
fn expanded_len(part: &Ast) -> usize {
    let sum = |parts: &[Ast]| parts.iter().map(expanded_len).fold(1, usize::saturating_add);
    match part {
        Ast::Alternation(either) => sum(&either.asts),
        Ast::Concat(all) => sum(&all.asts),
        Ast::Group(group) => expanded_len(&group.ast).saturating_add(1),
        Ast::Repetition(repeated) => {
            let times = match repeated.op.kind {
                RepetitionKind::Range(Exactly(times) | AtLeast(times) | Bounded(_, times)) => times.max(1),
                RepetitionKind::ZeroOrOne | RepetitionKind::ZeroOrMore | RepetitionKind::OneOrMore => 1,
            };
            expanded_len(&repeated.ast).saturating_mul(times as usize).saturating_add(1)
        }
        other => (other.span().end.offset - other.span().start.offset).max(1),
    }
}

/// Refuses the flag `u`, which Go does not have. With it, a class of a few characters takes kilobytes and milliseconds.
struct WithoutUnicode;

impl ast::Visitor for WithoutUnicode {
    type Output = ();
    type Err = PatternError;

    fn visit_pre(&mut self, part: &Ast) -> Result<(), PatternError> {
        let flags = match part {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(group) => group.flags(),
            _ => None,
        };
        if flags.is_some_and(|flags| flags.flag_state(Flag::Unicode).is_some()) {
            return Err(PatternError::Invalid);
        }
        Ok(())
    }

    fn finish(self) -> Result<(), PatternError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitions_of_all_expressions_of_a_list_count_together() {
        let is_taken = |text: &str, count| {
            let selectors = vec![serde_json::json!({"type": "Regex", "match": text}); count];
            let profiles = serde_json::from_value::<super::super::Profiles>(serde_json::json!({"include": selectors}));
            profiles.unwrap().violations().is_empty()
        };
        let repeated = format!("(?:{}bc){{68}}", "a|".repeat(58));
        assert!(is_taken(&repeated, 2) && !is_taken(&repeated, 50));
        assert!(is_taken(r"^envoy_cluster_\w+_rq_(time|total)_\d{1,3}$", 500));
    }

    #[test]
    fn expressions_for_names_of_metrics_are_small() {
        let names = vec!["envoy_cluster_upstream_rq_total"; 30].join("|");
        for usual in [r".*_rq_(time|total)$", r"^\w+_\d{1,3}\b", r"(\w{8}){12}", r"(?i)up[(?u)]", &names] {
            assert!(metric_name_pattern(usual).is_ok(), "{usual}");
        }
        let repeated = format!("(?:{}bc){{300}}", "a|".repeat(100));
        for refused in [&repeated, "((a{100}){100}){100}", "[", "(?u)a", "a(?iu:b)", "(?x)( ?u)a", r"\p{Any}"] {
            assert_eq!(metric_name_pattern(refused).err(), Some(PatternError::Invalid), "{refused}");
        }
        assert!(!metric_name_pattern("envoy_[a-j]{2}").unwrap().0.is_accelerated(), "no literals are searched");
        assert_eq!(metric_name_pattern(&"a{0}".repeat(2000)).err(), Some(PatternError::TooLong));
    }
}
