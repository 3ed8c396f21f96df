//! The stored progress from one set of terms to the next.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::terms::{IdentityTerms, Terms, TermsDifference};
use crate::kinds::config::Record;
use crate::registry::CONFIG;
use crate::{Key, Labels, Resource, Timestamp};

/// The name of the record of a zone, without that of the mesh.
const ZONE_RECORD: &str = "kuma-transition-";
/// The name of the record of a global control plane, without that of the mesh.
const GLOBAL_RECORD: &str = "kuma-global-transition-";

/// A proxy that has missed more changes than this may fail calls until it has caught up.
const FORMER_LEN_MAX: usize = 16;

/// The terms of a mesh. Without a readable record, proxies follow the resources alone.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Transition {
    /// The terms that proxies use.
    pub used: Terms,
    /// The terms that proxies accept, and do not use yet.
    pub next: Option<Terms>,
    /// The terms that a late proxy may still use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub former: Vec<Terms>,
    /// Whether all proxies have acknowledged the current step.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_acknowledged: bool,
    /// When the last change between plaintext and mTLS began, if one is in progress.
    pub plaintext_since: Option<Timestamp>,
}

/// A step that proxies have to acknowledge. The third step needs no record: it is the end of the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransitionStep {
    /// Proxies begin to accept the new terms.
    Accepting,
    /// Proxies begin to use them.
    Using,
}

impl Transition {
    /// The record of a zone, or that of a global control plane, which its zones get too.
    pub fn record(mesh: &str, is_global: bool) -> Record<Self> {
        Record::named(format!("{}{mesh}", if is_global { GLOBAL_RECORD } else { ZONE_RECORD }))
    }

    /// The mesh of the record of a zone, or of a global control plane; `None` for all other resources.
    pub fn find_mesh(record: &Key, is_global: bool) -> Option<&str> {
        record.name.strip_prefix(if is_global { GLOBAL_RECORD } else { ZONE_RECORD }).filter(|_| record.kind == CONFIG)
    }

    /// The same for both records.
    pub fn find_any_mesh(record: &Key) -> Option<&str> {
        Self::find_mesh(record, false).or_else(|| Self::find_mesh(record, true))
    }

    /// A mesh whose proxies all use these terms.
    pub fn settle_on(used: Terms) -> Self {
        Self { used, ..Self::default() }
    }

    /// `None` if nothing is in progress.
    pub fn find_step(&self) -> Option<TransitionStep> {
        match (&self.next, self.former.is_empty()) {
            (Some(_), _) => Some(TransitionStep::Accepting),
            (None, false) => Some(TransitionStep::Using),
            (None, true) => None,
        }
    }

    /// All terms that proxies accept.
    pub fn list_terms(&self) -> impl Iterator<Item = &Terms> + Clone {
        self.former.iter().chain([&self.used]).chain(&self.next)
    }

    /// The parts that are changing.
    pub fn find_difference(&self) -> TermsDifference {
        self.used.compare(self.list_terms())
    }

    /// Whether some callers may call a proxy with these labels in plaintext.
    pub fn allows_plaintext(&self, labels: &Labels) -> bool {
        self.list_terms().any(|terms| !terms.encrypted.contains(labels))
    }

    /// Whether some callers may call a proxy with these labels with mTLS.
    pub fn allows_mtls(&self, labels: &Labels) -> bool {
        self.list_terms().any(|terms| terms.encrypted.contains(labels))
    }

    /// Whether some ports accept plaintext only because of late callers.
    pub fn delays_encryption(&self) -> bool {
        let target = self.next.as_ref().unwrap_or(&self.used);
        self.list_terms().any(|terms| !terms.encrypted.includes(&target.encrypted))
    }

    /// Whether some proxies need certificates that the mesh no longer issues.
    pub fn delays_plaintext(&self) -> bool {
        self.next.as_ref().is_some_and(|next| !next.encrypted.includes(&self.used.encrypted))
    }

    /// Announcements for the identities whose certificates may be in use, but that are not among the `current` ones.
    pub fn list_former_identities(&self, mesh: &str, current: &BTreeSet<IdentityTerms>) -> Vec<Arc<Resource>> {
        let all = BTreeSet::from_iter(self.list_terms().flat_map(|terms| terms.identities.difference(current)));
        all.into_iter().filter_map(|identity| identity.to_announcement(mesh)).collect()
    }

    /// Ends an acknowledged step, and turns toward `target`. `needs_steps` tells whether a proxy could fail a call if the mesh moved
    /// from the first terms to the second at once.
    #[must_use]
    pub fn advance(mut self, target: Terms, now: Timestamp, needs_steps: impl Fn(&Terms, &Terms) -> bool) -> Self {
        if std::mem::take(&mut self.is_acknowledged) {
            match self.next.take_if(|next| *next == target) {
                Some(next) => self.switch_to(next),
                None if self.next.is_none() => self.former.clear(),
                None => {}
            }
        }
        let previous = self.next.take().unwrap_or_else(|| self.used.clone());
        if previous.encrypted != target.encrypted {
            self.plaintext_since = Some(now);
        }
        if target != self.used {
            if self.list_terms().any(|terms| needs_steps(terms, &target)) {
                self.next = Some(target);
            } else {
                self = Self::settle_on(target);
            }
        }
        if !self.find_difference().encrypted {
            self.plaintext_since = None;
        }
        self
    }

    fn switch_to(&mut self, next: Terms) {
        self.former.retain(|former| *former != next);
        self.former.push(std::mem::replace(&mut self.used, next));
        self.former.drain(..self.former.len().saturating_sub(FORMER_LEN_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Terms that encrypt the workload with this name.
    fn build(name: char) -> Terms {
        let selector = Labels::from([("app".to_owned(), name.to_string())]);
        Terms { encrypted: [selector].into_iter().collect(), ..Terms::default() }
    }

    /// The former, the used and the next terms.
    fn describe(transition: &Transition) -> String {
        let name = |terms: &Terms| String::from_iter(terms.encrypted.list_selectors().map(|it| it["app"].as_str()));
        let former = String::from_iter(transition.former.iter().map(name));
        format!("{former}[{}]{}", name(&transition.used), String::from_iter(transition.next.iter().map(name)))
    }

    #[test]
    fn terms_are_used_only_after_an_acknowledgement_and_dropped_after_another() {
        // A letter is a write that asks for these terms, and `!` is an acknowledgement that the controller has not seen yet.
        for (events, expected) in [
            ("b", "[a]b"),
            ("b!b", "a[b]"),
            ("b!b!b", "[b]"),
            ("ba", "[a]"),
            ("bc", "[a]c"),
            ("b!c", "[a]c"),
            ("b!bc", "a[b]c"),
            ("b!bc!c", "ab[c]"),
            ("b!b!c", "[b]c"),
            ("b!ba!a", "b[a]"),
            ("b!bcb", "a[b]"),
        ] {
            let mut transition = Transition::settle_on(build('a'));
            for event in events.chars() {
                transition = match event {
                    '!' => Transition { is_acknowledged: true, ..transition },
                    name => transition.advance(build(name), Timestamp::UNIX_EPOCH, |_, _| true),
                };
            }
            assert_eq!(describe(&transition), expected, "{events}");
            assert_eq!(transition.plaintext_since.is_some(), transition.find_step().is_some(), "{events}");
        }
    }

    #[test]
    fn a_change_that_no_proxy_notices_takes_no_steps() {
        let transition = Transition::settle_on(build('a')).advance(build('b'), Timestamp::UNIX_EPOCH, |_, _| false);
        assert_eq!(transition, Transition::settle_on(build('b')));
    }
}
