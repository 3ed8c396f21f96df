//! All policies of one kind in a mesh, decoded and sorted.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use model::{Key, Kind, Resource};

use crate::destinations::PolicyTargets;
use crate::outbound::merged::SharedMerges;
use crate::outbound::targets::targets_of;
use crate::policy::{InvalidPolicy, Policy};
use crate::selection::index::{PolicyIndex, PolicyRun};
use crate::selection::{InboundKey, ProxySubject, Selection, Selector};

/// Whether to include policies that are only evaluated (label `kuma.io/effect: shadow`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shadow {
    /// No: the configuration that proxies run.
    Excluded,
    /// Yes: the configuration that proxies would run.
    Included,
}

/// An item in `to` of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ToEntry {
    /// The index of the policy in the set.
    pub(crate) policy: u32,
    /// The index in its `to`.
    pub(crate) item: u32,
}

/// The policies of one kind in one mesh, lowest precedence first.
#[derive(Debug)]
pub struct PolicySet {
    kind: Kind,
    policies: Vec<Arc<Policy>>,
    to: Vec<ToEntry>,
    invalid: Vec<InvalidPolicy>,
    /// Built on first use.
    index: OnceLock<PolicyIndex>,
    /// Shared by all versions of the set.
    pub(crate) merges: Arc<SharedMerges>,
}

/// The policies that select a dataplane, lowest precedence first.
#[derive(Default)]
pub(crate) struct Matched {
    /// The policies that select the dataplane.
    pub(crate) policies: Vec<PolicyRun>,
    /// The policies that select each inbound. An inbound without any is missing.
    pub(crate) inbounds: BTreeMap<InboundKey, Vec<PolicyRun>>,
}

impl PolicySet {
    /// Collects the policies of `kind` among `resources`.
    pub fn new<'a>(kind: Kind, resources: impl IntoIterator<Item = &'a Arc<Resource>>) -> Self {
        let mut policies = Vec::new();
        let mut invalid = Vec::new();
        for resource in resources.into_iter().filter(|resource| resource.key.kind == kind) {
            add(resource, &mut policies, &mut invalid);
        }
        policies.sort_by(|a, b| a.precedence(b));
        Self::from_sorted(kind, policies, invalid)
    }

    /// A copy of the set after changes of policies; `None` removes one. Only the changed policies are decoded.
    #[must_use]
    pub fn with(&self, changes: &BTreeMap<Key, Option<Arc<Resource>>>) -> Self {
        let is_kept = |key: &Key| !changes.contains_key(key);
        let mut policies: Vec<_> = self.policies.iter().filter(|p| is_kept(&p.resource.key)).cloned().collect();
        let mut invalid: Vec<_> = self.invalid.iter().filter(|fault| is_kept(&fault.key)).cloned().collect();
        let added = Self::new(self.kind, changes.values().flatten());
        invalid.extend(added.invalid);
        for policy in added.policies {
            policies.insert(policies.partition_point(|other| other.precedence(&policy).is_lt()), policy);
        }
        Self { merges: Arc::clone(&self.merges), ..Self::from_sorted(self.kind, policies, invalid) }
    }

    fn from_sorted(kind: Kind, policies: Vec<Arc<Policy>>, invalid: Vec<InvalidPolicy>) -> Self {
        let mut to = Vec::new();
        for (index, policy) in policies.iter().enumerate().filter(|(_, policy)| !policy.spec.is_gateway_route) {
            for item in 0..policy.spec.to.len() {
                to.push(ToEntry { policy: index as u32, item: item as u32 });
            }
        }
        to.sort_by(|a, b| {
            let policy = &policies[a.policy as usize];
            let other = &policies[b.policy as usize];
            policy.to_precedence(a.item as usize, other, b.item as usize)
        });
        Self { kind, policies, to, invalid, index: OnceLock::new(), merges: Arc::default() }
    }

    /// The kind of the policies.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The policies, lowest precedence first.
    pub fn policies(&self) -> &[Arc<Policy>] {
        &self.policies
    }

    /// Invalid policies. They are not in the set, except those that protect traffic.
    pub fn invalid(&self) -> &[InvalidPolicy] {
        &self.invalid
    }

    /// Items of `to` with their index in the policy, lowest precedence first.
    pub fn to_items(&self) -> impl Iterator<Item = (&Arc<Policy>, usize)> {
        self.to.iter().map(|entry| (&self.policies[entry.policy as usize], entry.item as usize))
    }

    /// Items of `to`, lowest precedence first.
    pub(crate) fn to_entries(&self) -> &[ToEntry] {
        &self.to
    }

    /// Whether an item of `to` refers to one of these targets. Otherwise the rules are the same with and without them.
    pub fn refers_to(&self, targets: &PolicyTargets) -> bool {
        self.to_items().any(|(policy, item)| {
            let found = targets_of(policy, &policy.spec.to[item].target_ref, targets);
            found.map_or(targets.mesh().is_some(), |found| !found.is_empty())
        })
    }

    /// The policies that select a dataplane, and each of its inbounds.
    pub(crate) fn match_dataplane(&self, subject: &ProxySubject, shadow: Shadow) -> Matched {
        let mut matched = Matched::default();
        for run in self.index.get_or_init(|| PolicyIndex::new(&self.policies)).candidates(subject) {
            let policy = &self.policies[run.start as usize];
            if policy.shadow && shadow == Shadow::Excluded {
                continue;
            }
            let selector = Selector::new(policy);
            let selection = selector.select(subject);
            if selection == Selection::None {
                continue;
            }
            matched.policies.push(run);
            if !selector.applies_rules(subject) {
                continue;
            }
            for (key, _) in subject.inbounds().filter(|(_, section)| selection.covers(section)) {
                matched.inbounds.entry(key.clone()).or_default().push(run);
            }
        }
        matched
    }
}

/// Decodes one policy into the new set.
fn add(resource: &Arc<Resource>, policies: &mut Vec<Arc<Policy>>, invalid: &mut Vec<InvalidPolicy>) {
    match Policy::read(resource) {
        Ok(policy) => policies.push(Arc::new(policy)),
        Err(e) => {
            invalid.push(InvalidPolicy { key: resource.key.clone(), message: e.to_string() });
            policies.extend(Policy::unreadable(resource).map(Arc::new));
        }
    }
}
