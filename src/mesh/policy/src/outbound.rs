//! Rules for outgoing traffic.

mod authors;
pub mod matches_hash;
mod memo;
pub mod merged;
pub mod targets;

pub use memo::Memo;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use model::{Kri, Resource, registry};

use self::merged::MergedItems;
use crate::merge::Strategy;
use crate::policy::RuleOrigin;

/// The position of an item of `to` in the order of precedence.
pub(crate) type Rank = usize;

/// The merged configuration for one destination, or for one of its ports.
#[derive(Debug)]
pub struct ResourceRule {
    /// The destination, or the Mesh for the rule that applies to all destinations.
    pub resource: Arc<Resource>,
    /// The section name of the port; empty for the whole destination.
    pub section: Arc<str>,
    merged: Arc<MergedItems>,
    /// The place of each item of `origin` in the order of precedence of all items.
    ranks: Vec<Rank>,
}

impl Deref for ResourceRule {
    type Target = MergedItems;

    fn deref(&self) -> &MergedItems {
        &self.merged
    }
}

impl ResourceRule {
    pub(crate) fn new(resource: Arc<Resource>, section: Arc<str>, merged: Arc<MergedItems>, ranks: Vec<Rank>) -> Self {
        Self { resource, section, merged, ranks }
    }

    /// The rule without what the owner of the services in a namespace has written; `None` if he has written nothing.
    pub fn without_producer(&self, namespace: &str) -> Option<Self> {
        let is_his = |item: &RuleOrigin| item.policy.producer().is_some_and(|(_, own)| own == namespace);
        self.origin.iter().find(|item| is_his(item))?;
        let others = self.ranks.iter().copied().zip(self.origin.iter().cloned()).filter(|(_, item)| !is_his(item));
        Some(self.with_items(others))
    }

    /// This rule and another one of the same policies as one: every item of both, in their order.
    fn with(&self, other: &Self) -> Self {
        let items = |rule: &Self| rule.ranks.iter().copied().zip(rule.origin.iter().cloned()).collect::<Vec<_>>();
        let mut all = items(self);
        all.extend(items(other));
        all.sort_by_key(|(rank, _)| *rank);
        all.dedup_by_key(|(rank, _)| *rank);
        self.with_items(all.into_iter())
    }

    /// A rule for the same destination.
    fn with_items(&self, items: impl Iterator<Item = (Rank, RuleOrigin)>) -> Self {
        let (ranks, origin) = items.unzip();
        let merged = Arc::new(MergedItems::new(Strategy::Patch, origin));
        Self { resource: Arc::clone(&self.resource), section: Arc::clone(&self.section), merged, ranks }
    }
}

/// Rules by destination. A destination that no policy refers to has no rule of its own.
#[derive(Debug, Default)]
pub struct ResourceRules {
    rules: BTreeMap<Kri, Arc<ResourceRule>>,
    /// About the bytes of the rules that were built for these, and not for earlier ones.
    pub(crate) own_memory: usize,
    digests: OnceLock<Arc<BTreeMap<Kri, u128>>>,
    digest: OnceLock<u128>,
}

impl ResourceRules {
    pub(crate) fn new(rules: BTreeMap<Kri, Arc<ResourceRule>>, own_memory: usize) -> Self {
        Self { rules, own_memory, ..Self::default() }
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Kri, &Arc<ResourceRule>)> {
        self.rules.iter()
    }

    /// A hash of the items of each rule. `compute` is called only for items that have none yet.
    pub fn digests(&self, mut compute: impl FnMut(&[RuleOrigin]) -> u128) -> &Arc<BTreeMap<Kri, u128>> {
        let mut digest = |rule: &ResourceRule| *rule.digest.get_or_init(|| compute(&rule.origin));
        self.digests.get_or_init(|| Arc::new(self.iter().map(|(kri, rule)| (kri.clone(), digest(rule))).collect()))
    }

    /// A hash of all rules. `compute` is called only once.
    pub fn digest(&self, compute: impl FnOnce() -> u128) -> u128 {
        *self.digest.get_or_init(compute)
    }

    /// Whether there are no rules.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Only the rule for the whole mesh, if there is one.
    #[must_use]
    pub fn keep_mesh_rule(&self) -> Self {
        let of_mesh = self.iter().filter(|(kri, _)| kri.kind == registry::MESH);
        Self { rules: of_mesh.map(|(kri, rule)| (kri.clone(), Arc::clone(rule))).collect(), ..Self::default() }
    }

    /// The rule with exactly this identifier.
    pub fn get(&self, kri: &Kri) -> Option<&Arc<ResourceRule>> {
        self.rules.get(kri)
    }

    /// The rule for a destination: its own, else the one without the section, else the rule of the mesh.
    /// Only the first one is used; nothing is merged.
    pub fn compute(&self, kri: &Kri) -> Option<&Arc<ResourceRule>> {
        let exact = self.rules.get(kri);
        if exact.is_some() || !(kri.kind.is_destination || kri.kind == registry::MESH_HTTP_ROUTE) {
            return exact;
        }
        self.rules.get(&kri.with_section("")).or_else(|| self.rules.get(&Kri::mesh(&kri.mesh)))
    }

    /// The rule for an Envoy resource that leads to a destination: the first that sets anything, of the
    /// destination's port, the destination and the mesh.
    pub fn for_destination(&self, destination: &Kri) -> Option<&Arc<ResourceRule>> {
        self.own(destination).or_else(|| self.own(&Kri::mesh(&destination.mesh)))
    }

    /// The rule for the requests of an HTTP route to a destination, when policies name the route. What
    /// they leave open is as for the destination's other requests (Kuma forgets these: there the rule of
    /// a route inherits from the mesh alone).
    pub fn for_route(&self, route: &Kri, destination: &Kri) -> Option<Arc<ResourceRule>> {
        let own = self.own(route)?;
        Some(self.for_destination(destination).map_or_else(|| Arc::clone(own), |other| Arc::new(own.with(other))))
    }

    /// The rule for calls that a route leads to these backends, if it is not that of their destination. `named` is the result of
    /// [`Self::for_route`].
    pub fn for_backends<'a>(
        &self,
        named: Option<Arc<ResourceRule>>,
        destination: &Kri,
        mut backends: impl Iterator<Item = &'a Kri>,
    ) -> Option<Arc<ResourceRule>> {
        if backends.all(|to| (&to.zone, &to.namespace) == (&destination.zone, &destination.namespace)) {
            return named;
        }
        let rule = named.as_ref().or_else(|| self.for_destination(destination))?;
        rule.without_producer(&destination.namespace).map(Arc::new).or(named)
    }

    /// The rule with this identifier, or without its section, that sets anything.
    fn own(&self, kri: &Kri) -> Option<&Arc<ResourceRule>> {
        let set = |rule: &&Arc<ResourceRule>| !rule.conf.is_empty();
        self.rules.get(kri).filter(set).or_else(|| self.rules.get(&kri.with_section("")).filter(set))
    }
}
