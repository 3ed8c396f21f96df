//! Removes the headers that only a proxy may set, so that no client can forge an identity or an address.
//!
//! Servers in the style of CGI read `x_user` and `x.user` as `x-user`, and some servers merge trailers into the headers. So one
//! filter removes every spelling of a protected name from both. It runs before the filters that set these headers.
//!
//! The filter lists the names that are always protected. Policies add theirs to the routes, so that they apply to open connections.

use std::collections::{BTreeSet, HashMap};

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutation;
use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::{Action, RemoveOnMatch};
use model::kinds::PROTECTED_HEADER_WORDS_MAX;

use crate::envoy::hcm::HttpFilter;
use crate::envoy::http::header_mutation::v3::{HeaderMutation as Filter, HeaderMutationPerRoute, Mutations};
use crate::envoy::matcher::{RegexMatcher, StringMatcher, string_matcher::MatchPattern};
use crate::envoy::{Any, pack, unpack};
use crate::resource_set::FilterStage;

/// Matches any separator in the name of a header.
const SEPARATOR: &str = "[^a-z0-9]";
const OTHER_SEPARATOR: &str = "[^a-z0-9-]";
/// The separators that known servers confuse.
const KNOWN_SEPARATORS: [&str; 3] = ["-", "_", "."];

/// Envoy rejects a regular expression that is too large.
const SPELLINGS_IN_REGEX_MAX: usize = 64;

/// Names that are removed from the headers and trailers of requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProtectedHeaders {
    /// Regular expressions, or plain names for an old Envoy.
    in_headers: BTreeSet<String>,
    in_trailers: BTreeSet<String>,
    has_old_envoy: bool,
}

impl ProtectedHeaders {
    /// An old Envoy cannot remove headers by a regular expression, so it gets a list of the known spellings.
    pub(crate) fn new(has_old_envoy: bool) -> Self {
        Self { has_old_envoy, ..Self::default() }
    }

    /// Adds names that a later filter sets.
    #[must_use]
    pub(crate) fn with_names<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        for name in names {
            let spellings = self.list_spellings(name);
            self.in_headers.extend(spellings.iter().cloned());
            self.in_trailers.extend(spellings);
        }
        self
    }

    /// Adds a name with dashes whose header stays, because Envoy has replaced or checked it. Only its other spellings and its trailers are removed.
    #[must_use]
    pub(crate) fn with_other_spellings(mut self, name: &str) -> Self {
        let spellings = self.list_spellings(name);
        if self.has_old_envoy {
            self.in_headers.extend(spellings.iter().filter(|spelling| *spelling != name).cloned());
        } else {
            self.in_headers
                .extend(name.match_indices('-').map(|(at, _)| {
                    format!("{}{OTHER_SEPARATOR}{}", &name[..at], match_any_separator(&name[at + 1..]))
                }));
        }
        self.in_trailers.extend(spellings);
        self
    }

    /// The same for a name from a user. One without dashes has no other spellings, and one with other separators is left alone.
    #[must_use]
    pub(crate) fn with_other_spellings_of_any(self, name: &str) -> Self {
        let is_usual = name.contains('-') && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '-');
        if is_usual { self.with_other_spellings(&name.to_ascii_lowercase()) } else { self }
    }

    /// Adds a regular expression for trailers. Its headers must be removed earlier, with [`remove_matching`].
    #[must_use]
    pub(crate) fn with_trailers(mut self, regex: String) -> Self {
        self.in_trailers.insert(regex);
        self
    }

    /// The filter. It must be the first one of its connection manager.
    pub(crate) fn build_filter(&self) -> HttpFilter {
        let mut mutations = Mutations::default();
        self.add_removals(&mut mutations);
        FilterStage::ProtectedHeaders.filter(pack(&Filter { mutations: Some(mutations), ..Default::default() }))
    }

    /// Adds the names to the `typed_per_filter_config` of a route, a host or all routes. Envoy removes those of all three levels.
    pub(crate) fn add_to_routes(&self, filter_configs: &mut HashMap<String, Any>) {
        if self.in_trailers.is_empty() {
            return;
        }
        let name = FilterStage::ProtectedHeaders.name();
        let mut config: HeaderMutationPerRoute = filter_configs.get(name).and_then(unpack).unwrap_or_default();
        self.add_removals(config.mutations.get_or_insert_default());
        filter_configs.insert(name.to_owned(), pack(&config));
    }

    fn list_spellings(&self, name: &str) -> Vec<String> {
        let name = name.to_ascii_lowercase();
        let words = Vec::from_iter(name.split(|character: char| !character.is_ascii_alphanumeric()));
        if !self.has_old_envoy {
            return vec![words.join(SEPARATOR)];
        }
        // Only a policy that release 0.2.0 has stored can have a longer name.
        if words.len() > PROTECTED_HEADER_WORDS_MAX {
            return KNOWN_SEPARATORS.map(|separator| words.join(separator)).into();
        }
        words[1..].iter().fold(vec![words[0].to_owned()], |starts, word| {
            starts.iter().flat_map(|start| KNOWN_SEPARATORS.map(|it| format!("{start}{it}{word}"))).collect()
        })
    }

    fn add_removals(&self, mutations: &mut Mutations) {
        mutations.request_mutations.extend(self.build_removals(&self.in_headers));
        mutations.request_trailers_mutations.extend(self.build_removals(&self.in_trailers));
    }

    fn build_removals(&self, spellings: &BTreeSet<String>) -> Vec<HeaderMutation> {
        if self.has_old_envoy {
            return spellings
                .iter()
                .map(|name| HeaderMutation { action: Some(Action::Remove(name.clone())) })
                .collect();
        }
        let all = Vec::from_iter(spellings.iter().map(String::as_str));
        all.chunks(SPELLINGS_IN_REGEX_MAX).map(|some| remove_matching(some.join("|"))).collect()
    }
}

/// Makes each dash in a name, or in a regular expression without ranges, match any separator.
pub(crate) fn match_any_separator(name: &str) -> String {
    name.replace('-', SEPARATOR)
}

/// Removes the headers whose whole name, in lower case, matches a regular expression.
pub(crate) fn remove_matching(regex: String) -> HeaderMutation {
    let pattern = MatchPattern::SafeRegex(RegexMatcher { regex, ..Default::default() });
    let key_matcher = Some(StringMatcher { match_pattern: Some(pattern), ..Default::default() });
    HeaderMutation { action: Some(Action::RemoveOnMatch(RemoveOnMatch { key_matcher })) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_is_removed_except_the_header_that_envoy_has_set() {
        for has_old_envoy in [false, true] {
            let protected = ProtectedHeaders::new(has_old_envoy).with_names(["X-User"]).with_other_spellings("x-a-b");
            let is_removed = |spellings: &BTreeSet<String>, name: &str| {
                let is_match = |regex| regex::Regex::new(&format!("^(?:{regex})$")).unwrap().is_match(name);
                if has_old_envoy { spellings.contains(name) } else { spellings.iter().any(is_match) }
            };
            for (name, as_header, as_trailer) in [
                ("x-user", true, true),
                ("x_user", true, true),
                ("x.user", true, true),
                ("x~user", !has_old_envoy, !has_old_envoy),
                ("x-a-b", false, true),
                ("x_a-b", true, true),
                ("x-a.b", true, true),
                ("x-user-agent", false, false),
                ("xauser", false, false),
            ] {
                let removed = [&protected.in_headers, &protected.in_trailers].map(|it| is_removed(it, name));
                assert_eq!(removed, [as_header, as_trailer], "{name}, old Envoy: {has_old_envoy}");
            }
        }
    }
}
