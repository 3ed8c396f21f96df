//! The policies of a mesh and their rules.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use imbl::OrdMap;
use model::{Key, Kind, Kri, Labels, Resource, registry};
use policy::backend::of_route;
use policy::label_index::SelectorIndex;
use policy::{InboundRules, MeshRules, Policy, PolicySet, PolicyTargets, ResourceRules, RuleOrigin};

use crate::proxy_config::digest::{InputsHash, InputsHasher, digest};

/// Policies that send traffic to other destinations than their target.
pub(super) const ROUTES: [Kind; 2] = [registry::MESH_HTTP_ROUTE, registry::MESH_TCP_ROUTE];

/// Changed policies of one kind; `None` for a deleted one.
pub(super) type PolicyChanges = BTreeMap<Key, Option<Arc<Resource>>>;

/// Hashes of rules, by their target.
type DigestsByKri = Arc<BTreeMap<Kri, InputsHash>>;

/// Rules with their hash.
type Digested<R, D> = (Arc<R>, D);

/// Hashes of rules, by their address. The rules are kept, so that an address is never reused.
#[derive(Debug, Default)]
struct Digests {
    to: Mutex<BTreeMap<usize, Digested<ResourceRules, DigestsByKri>>>,
    inbound: Mutex<BTreeMap<usize, Digested<InboundRules, InputsHash>>>,
}

/// All policies of a mesh and everything that they can refer to. It is immutable: while two views share
/// it, unchanged dataplanes have the same rules in both.
#[derive(Debug, Default)]
pub struct Policies {
    sets: OrdMap<Kind, Arc<PolicySet>>,
    destinations: Arc<PolicyTargets>,
    /// Made when first asked for; shared by views in which neither a kind's policies nor what they can
    /// refer to differ.
    rules_by_kind: BTreeMap<Kind, Arc<OnceLock<MeshRules>>>,
    digests: Digests,
    /// Routes, by the labels of their backends.
    routes: SelectorIndex<Key>,
}

impl Policies {
    /// The same policies with other destinations.
    pub(super) fn with_destinations(&self, destinations: PolicyTargets) -> Self {
        Self {
            sets: self.sets.clone(),
            destinations: Arc::new(destinations),
            rules_by_kind: self.sets.keys().map(|kind| (*kind, Arc::default())).collect(),
            digests: Digests::default(),
            routes: self.routes.clone(),
        }
    }

    /// The policies after changes of some of one kind, and these policies as they were and are.
    pub(super) fn with(&self, kind: Kind, changes: &PolicyChanges) -> (Self, Vec<Arc<Policy>>) {
        let changed = |set: &PolicySet| -> Vec<_> {
            set.policies().iter().filter(|policy| changes.contains_key(&policy.resource.key)).cloned().collect()
        };
        let (set, before) = match self.sets.get(&kind) {
            Some(set) => (set.with(changes), changed(set)),
            None => (PolicySet::new(kind, changes.values().flatten()), Vec::new()),
        };
        let (after, mut routes) = (changed(&set), self.routes.clone());
        for route in &before {
            backends_of(route).iter().for_each(|labels| routes.remove(&route.resource.key, labels));
        }
        for route in &after {
            backends_of(route).iter().for_each(|labels| routes.insert(&route.resource.key, labels));
        }
        let mut sets = self.sets.clone();
        if set.policies().is_empty() && set.invalid().is_empty() {
            sets.remove(&kind);
        } else {
            sets.insert(kind, Arc::new(set));
        }
        let kept = |other: &Kind| self.rules_by_kind.get(other).filter(|_| *other != kind).cloned().unwrap_or_default();
        let policies = Self {
            rules_by_kind: sets.keys().map(|kind| (*kind, kept(kind))).collect(),
            sets,
            destinations: Arc::clone(&self.destinations),
            digests: Digests::default(),
            routes,
        };
        (policies, [before, after].concat())
    }

    /// See [`MeshRules::should_evict`].
    pub(super) fn should_evict(&self) -> bool {
        self.rules_by_kind.values().filter_map(|kind_rules| kind_rules.get()).any(MeshRules::should_evict)
    }

    /// Whether both share the same destinations.
    pub(crate) fn has_same_destinations(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.destinations, &other.destinations)
    }

    /// Whether unchanged dataplanes have the same rules of this kind in both.
    pub(crate) fn has_same_book(&self, other: &Self, kind: Kind) -> bool {
        match (self.rules_by_kind.get(&kind), other.rules_by_kind.get(&kind)) {
            (Some(kind_rules), Some(other)) => Arc::ptr_eq(kind_rules, other),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }

    /// The policies of a kind; `None` when there are none.
    pub fn of_kind(&self, kind: Kind) -> Option<&Arc<PolicySet>> {
        self.sets.get(&kind)
    }

    /// Policies that cannot be read, and so have no effect on anyone.
    pub fn invalid(&self) -> impl Iterator<Item = &policy::InvalidPolicy> {
        self.sets.values().flat_map(|set| set.invalid())
    }

    /// The kinds that have policies.
    pub fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.sets.keys().copied()
    }

    /// The rules of a kind, for all dataplanes; `None` when there are no policies of that kind.
    pub fn rules_for(&self, kind: Kind) -> Option<&MeshRules> {
        let kind_rules = self.rules_by_kind.get(&kind)?;
        let set = self.sets.get(&kind)?;
        Some(kind_rules.get_or_init(|| MeshRules::new(Arc::clone(set), Arc::clone(&self.destinations))))
    }

    /// The hash of each rule, by its target. Computed once per set of rules.
    pub(crate) fn digests(&self, rules: &Arc<ResourceRules>) -> DigestsByKri {
        let mut digests = self.digests.to.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, made) = digests
            .entry(Arc::as_ptr(rules) as usize)
            .or_insert_with(|| (Arc::clone(rules), Arc::new(rule_digests(rules))));
        Arc::clone(made)
    }

    /// A hash of the rules for an inbound. Computed once per set of rules.
    pub(crate) fn inbound_digest(&self, rules: &Arc<InboundRules>) -> InputsHash {
        let mut digests = self.digests.inbound.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, made) = digests.entry(Arc::as_ptr(rules) as usize).or_insert_with(|| {
            let mut hasher = InputsHasher::default();
            for rule in &rules.rules {
                let matched = serde_json::to_string(&rule.matched).unwrap_or_default();
                let origin = rule.origin.policy.cache_key();
                (matched, rule.conf.value().to_string(), origin, rule.origin.rule_index).hash(&mut hasher);
            }
            (Arc::clone(rules), hasher.digest())
        });
        *made
    }

    /// The destinations that policies and backends can refer to.
    pub fn destinations(&self) -> &Arc<PolicyTargets> {
        &self.destinations
    }

    pub fn get(&self, key: &Key) -> Option<&Arc<Policy>> {
        self.sets.get(&key.kind)?.policies().iter().find(|policy| policy.resource.key == *key)
    }

    /// Routes that may send traffic to a destination with these labels.
    pub(super) fn routes_to<'a>(&'a self, labels: &'a Labels) -> impl Iterator<Item = &'a Key> {
        self.routes.candidates(labels)
    }

    /// The routes with these keys.
    pub(super) fn routes<'a>(&'a self, keys: &'a BTreeSet<&Key>) -> impl Iterator<Item = &'a Arc<Policy>> {
        let sets = ROUTES.iter().filter(|_| !keys.is_empty()).filter_map(|kind| self.sets.get(kind));
        sets.flat_map(|set| set.policies()).filter(|route| keys.contains(&route.resource.key))
    }
}

/// The hash of each rule is that of its items. The merged conf is not enough: items are merged again for routes, those of producers
/// are restricted, and routes and errors have the names of their policies.
fn rule_digests(rules: &ResourceRules) -> BTreeMap<Kri, InputsHash> {
    let mut known = BTreeMap::new();
    let mut of_item = |RuleOrigin { policy, rule_index }: &RuleOrigin| {
        *known
            .entry((Arc::as_ptr(policy), *rule_index))
            .or_insert_with(|| digest(policy.cache_key_of_item(*rule_index)))
    };
    rules
        .iter()
        .map(|(kri, rule)| (kri.clone(), digest(rule.origin.iter().map(&mut of_item).collect::<Vec<_>>())))
        .collect()
}

/// The labels of all backends of a route.
fn backends_of(policy: &Policy) -> Vec<Labels> {
    let items = policy.spec.to.iter().filter(|_| ROUTES.contains(&policy.resource.key.kind));
    items.flat_map(|item| of_route(&item.conf)).map(|backend| backend.target.labels.unwrap_or_default()).collect()
}
