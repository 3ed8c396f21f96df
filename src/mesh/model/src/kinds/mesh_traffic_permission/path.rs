//! Paths in permissions. Servers disagree on what `//admin`, `/%61dmin` or `/;a/Admin` mean, so an allow matches only its own
//! spelling, and a deny matches all of them. No path has to be rewritten for that.
//!
//! The regular expressions are for RE2, and match the whole header `:path`, which includes the query.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::kinds::text_enum::text_enum;

/// Fails for a missing path, and for invalid UTF-8, which no other expression would match either.
pub const ANY_PATH: &str = "/.*";

/// The start of an escape, which may itself be escaped.
const ESCAPE: &str = "%(?:25)*";
const SLASH: &str = r"(?:[/\\]|%(?:25)*(?:2f|5c))";
const SEMICOLON: &str = "(?:;|%(?:25)*3b)";
/// Parsers of URLs take the `x` in `//x/admin` for a host.
const HOST: &str = r"(?:[/\\]{2,}[^/\\?]*)";
/// What ends a path.
const END: &str = "(?:[?#]|%(?:25)*(?:00|23|3f))";

/// Whether a matching request is allowed or denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermissionEffect {
    /// In doubt, the entry does not match.
    Allow,
    /// In doubt, the entry matches.
    Deny,
}

text_enum! {
    /// How a path is compared.
    pub enum PathConditionType {
        /// Equal.
        Exact = "Exact",
        /// Starts with, by whole segments. Routes call this `PathPrefix`.
        Prefix = "Prefix" | "PathPrefix",
    }
}

/// A path, or all paths below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PathCondition {
    /// How the path is compared. `PathPrefix` matches whole segments, as in a route. It is stored as `Prefix`, which means the same.
    #[serde(rename = "type")]
    pub kind: PathConditionType,
    /// The path or prefix, such as `/orders`.
    pub value: String,
}

/// Matches a path with a segment `.` or `..` in any spelling. It could lead anywhere, so it matches each deny and no allow.
pub fn build_dot_segment_regex() -> String {
    format!(r"(?i)[^?]*{SLASH}(?:\.|{ESCAPE}2e){{1,2}}(?:(?:{SLASH}|{SEMICOLON}|{END}).*)?")
}

impl PathCondition {
    /// The expression for paths without dot segments; `None` for an unknown type.
    pub fn build_regex(&self, effect: PermissionEffect) -> Option<String> {
        let gap = format!("(?:{SLASH}|{SEMICOLON}[^/?]*)");
        let spellings = || -> String {
            let segments = self.value.split('/').filter(|segment| !segment.is_empty());
            segments.map(|segment| format!("{gap}+{}", build_escaped_text_regex(segment))).collect()
        };
        Some(match (effect, &self.kind) {
            (_, PathConditionType::Unknown(_)) => return None,
            (PermissionEffect::Allow, PathConditionType::Exact) => format!(r"{}(?:\?.*)?", regex::escape(&self.value)),
            (PermissionEffect::Allow, PathConditionType::Prefix) => {
                format!("{}(?:[/?].*)?", regex::escape(self.value.trim_end_matches('/')))
            }
            (PermissionEffect::Deny, PathConditionType::Exact) => {
                format!("(?i){HOST}?{}{gap}*(?:{END}.*)?", spellings())
            }
            (PermissionEffect::Deny, PathConditionType::Prefix) => {
                format!("(?i){HOST}?{}(?:(?:{gap}|{END}).*)?", spellings())
            }
        })
    }

    /// Whether a proxy matches this path, which has no query.
    pub fn matches(&self, effect: PermissionEffect, path: &str) -> bool {
        let is_plain = path.starts_with('/') && !["%", ";", "\\", "#", "//", "/."].iter().any(|it| path.contains(it));
        if !is_plain || !self.kind.is_known() {
            return self.matches_by_regex(effect, path);
        }
        // A preview compares thousands of plain paths, and compiling takes milliseconds.
        let [wanted, path] = [self.value.as_str(), path].map(|text| match effect {
            PermissionEffect::Allow => text.to_owned(),
            PermissionEffect::Deny => text.trim_end_matches('/').to_ascii_lowercase(),
        });
        let rest = path.strip_prefix(wanted.trim_end_matches('/')).filter(|_| self.kind == PathConditionType::Prefix);
        path == wanted || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    fn matches_by_regex(&self, effect: PermissionEffect, path: &str) -> bool {
        let is_match = |regex: &str| regex::Regex::new(&format!("^(?:{regex})$")).is_ok_and(|it| it.is_match(path));
        let regex = self.build_regex(effect).filter(|_| path.starts_with('/') && !is_match(&build_dot_segment_regex()));
        regex.map_or(effect == PermissionEffect::Deny, |regex| is_match(&regex))
    }

    pub(super) fn explain_invalid(&self) -> Option<&'static str> {
        let path = &self.value;
        Some(if !path.starts_with('/') {
            "must start with '/'"
        } else if path.len() > 512 {
            "must not be longer than 512 bytes"
        } else if path.contains(['*', '{']) {
            "must not have wildcards: use the type PathPrefix to match all paths below one"
        } else if !path.chars().all(|it| it.is_ascii_alphanumeric() || "/-._~!$&'()+,=:@".contains(it)) {
            "must be a path without a query or escapes: use only letters, digits and /-._~!$&'()+,=:@"
        } else if path.contains("//") || path.split('/').any(|segment| matches!(segment, "." | "..")) {
            "must not have '//', or the segments '.' and '..'"
        } else {
            return None;
        })
    }
}

/// Matches a method. A deny ignores its case, because some servers take `delete` for `DELETE`.
pub fn build_method_regex(method: &str, effect: PermissionEffect) -> String {
    let flags = if effect == PermissionEffect::Deny { "(?i)" } else { "" };
    format!("{flags}{}", regex::escape(method))
}

/// Matches a text in which any character may be percent-encoded. The expression around it must have the flag `(?i)`.
pub fn build_escaped_text_regex(text: &str) -> String {
    let encode =
        |character: char| Vec::from_iter(character.to_string().bytes().map(|byte| format!("{byte:02x}"))).join(ESCAPE);
    let spell = |character: char| {
        let [lower, upper] = [character.to_ascii_lowercase(), character.to_ascii_uppercase()].map(encode);
        format!("(?:{}|{ESCAPE}(?:{lower}|{upper}))", regex::escape(&character.to_string()))
    };
    text.chars().map(spell).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn plain_paths_are_compared_as_the_expressions_do(
            kind in "Exact|Prefix", value in "/(a/?)?", path in "/([aA]b?(/a?)?)?",
        ) {
            let condition = PathCondition { kind: kind.as_str().into(), value };
            for effect in [PermissionEffect::Allow, PermissionEffect::Deny] {
                prop_assert_eq!(condition.matches(effect, &path), condition.matches_by_regex(effect, &path));
            }
        }
    }
}
