//! Builds the rules for outgoing traffic from the `to` items of a policy set.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Kri, Resource};

use crate::destinations::{PolicyTarget, PolicyTargets};
use crate::merge::strategy;
use crate::outbound::targets::{Resolved, resolve};
use crate::outbound::{Rank, ResourceRule, ResourceRules};
use crate::policy::RuleOrigin;
use crate::set::{PolicySet, ToEntry};

/// All `to` items of a policy set with their destinations, lowest precedence first. Computed once for all
/// dataplanes.
#[derive(Debug)]
pub(super) struct ResolvedSet(Vec<(ToEntry, Resolved)>);

impl ResolvedSet {
    pub(super) fn new(set: &PolicySet, destinations: &PolicyTargets) -> Self {
        let entries = set.to_entries().iter().filter_map(|entry| {
            let policy = set.policies().get(entry.policy as usize)?;
            let target = &policy.spec.to.get(entry.item as usize)?.target_ref;
            Some((*entry, resolve(policy, target, destinations)))
        });
        Self(entries.collect())
    }

    /// The rules from the policies that select a dataplane. Those that are in `built` are shared, and others are added to it.
    pub(super) fn rules(
        &self,
        set: &PolicySet,
        mesh: Option<&Arc<Resource>>,
        policies: &[u32],
        built: &mut BuiltRules,
    ) -> ResourceRules {
        let mut named = Named::default();
        for (rank, (entry, resolved)) in self.0.iter().enumerate() {
            if policies.binary_search(&entry.policy).is_err() {
                continue;
            }
            named.add(rank, *entry, resolved);
        }
        let mut rules = BTreeMap::new();
        let mut own_memory = 0;
        let items = |entries: &mut dyn Iterator<Item = (Rank, ToEntry)>| -> Vec<_> {
            let item = |(rank, entry): (Rank, ToEntry)| {
                let policy = Arc::clone(set.policies().get(entry.policy as usize)?);
                Some((rank, RuleOrigin { policy, rule_index: entry.item as usize }))
            };
            entries.filter_map(item).collect()
        };
        let mut add = |kri: Kri, resource: &Arc<Resource>, items: Vec<(Rank, RuleOrigin)>| {
            if !items.is_empty() {
                let (ranks, origin): (Vec<_>, _) = items.into_iter().unzip();
                let rule = built.entry((kri.clone(), ranks.clone())).or_insert_with(|| {
                    let merged = set.merges.get_or_merge(strategy(set.kind()), origin);
                    own_memory += merged.conf.memory() + ranks.len() * ITEM_BYTES;
                    Arc::new(ResourceRule::new(Arc::clone(resource), Arc::clone(&kri.section), merged, ranks))
                });
                rules.insert(kri, Arc::clone(rule));
            }
        };
        let mut for_mesh = Vec::new();
        if let Some(mesh) = mesh {
            for_mesh = items(&mut named.mesh.iter().copied());
            add(Kri::mesh(&mesh.key.name), mesh, for_mesh.clone());
        }
        for (destination, entries) in named.destinations.values() {
            let mut all = items(&mut entries.iter().map(|(rank, _, entry)| (*rank, *entry)));
            let sections: BTreeMap<_, _> = entries.iter().map(|(rank, section, _)| (rank, section)).collect();
            all.extend(for_mesh.iter().cloned());
            all.sort_by_key(|(rank, _)| *rank);
            for section in sections.values().collect::<BTreeSet<_>>() {
                let own =
                    all.iter().filter(|(rank, _)| sections.get(rank).is_none_or(|s| s.is_empty() || s == section));
                add(destination.kri.with_section(section), &destination.resource, own.cloned().collect());
            }
        }
        ResourceRules::new(rules, own_memory)
    }
}

/// The memory with which a rule remembers one of its items.
const ITEM_BYTES: usize = size_of::<RuleOrigin>() + 2 * size_of::<Rank>();

/// Rules by their destination and their items. Most are the same for dataplanes with different policies.
pub(super) type BuiltRules = BTreeMap<(Kri, Vec<Rank>), Arc<ResourceRule>>;

/// The entries that refer to each destination.
#[derive(Default)]
struct Named<'a> {
    mesh: Vec<(Rank, ToEntry)>,
    destinations: BTreeMap<&'a Kri, (&'a Arc<PolicyTarget>, Vec<SectionEntry>)>,
}

/// An entry and the section that it refers to.
type SectionEntry = (Rank, Arc<str>, ToEntry);

impl<'a> Named<'a> {
    fn add(&mut self, rank: Rank, entry: ToEntry, resolved: &'a Resolved) {
        match resolved {
            Resolved::Mesh => self.mesh.push((rank, entry)),
            Resolved::Destinations(found, section) => {
                for destination in found {
                    let (_, entries) = self.destinations.entry(&destination.kri).or_insert((destination, Vec::new()));
                    entries.push((rank, Arc::clone(section), entry));
                }
            }
        }
    }
}
