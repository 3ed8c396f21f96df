//! The rules of one kind of policy for all dataplanes of a mesh.

mod resolved_set;
mod tls_mode;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use model::{Kind, Resource};

use self::resolved_set::{BuiltRules, ResolvedSet};
use crate::conf::Conf;
use crate::destinations::PolicyTargets;
use crate::inbound::{InboundRule, InboundRules};
use crate::merge::{merge, strategy};
use crate::outbound::ResourceRules;
use crate::policy::{InvalidPolicy, Policy};
use crate::selection::index::{PolicyRun, list_positions};
use crate::selection::{ByInbound, InboundKey, ProxySubject};
use crate::set::{PolicySet, Shadow};

/// The merged configuration for the whole proxy.
#[derive(Debug)]
pub struct ProxyConf {
    pub conf: Conf,
    /// The policies it comes from, lowest precedence first.
    pub origin: Vec<Arc<Policy>>,
    digest: OnceLock<u128>,
}

impl ProxyConf {
    /// A hash of the configuration. `compute` is called only once.
    pub fn digest(&self, compute: impl FnOnce() -> u128) -> u128 {
        *self.digest.get_or_init(compute)
    }
}

/// The rules of one kind of policy for one dataplane. Dataplanes that are selected by the same policies
/// share them.
#[derive(Clone, Debug)]
pub struct Rules {
    /// The kind of the policies.
    pub kind: Kind,
    /// The policies that select the dataplane, lowest precedence first.
    pub policies: Arc<Vec<Arc<Policy>>>,
    /// Rules by inbound. An inbound without a policy is missing.
    pub inbound: ByInbound<Arc<InboundRules>>,
    /// Rules by destination.
    pub to: Arc<ResourceRules>,
    /// The configuration for the whole proxy, if a policy has one.
    pub proxy: Option<Arc<ProxyConf>>,
}

impl Rules {
    /// Rules for a dataplane without a policy of this kind.
    pub fn none(kind: Kind) -> Self {
        Self { kind, policies: Arc::default(), inbound: ByInbound::default(), to: Arc::default(), proxy: None }
    }

    /// The rules of an inbound.
    pub fn inbound(&self, address: &str, port: u32) -> Option<&InboundRules> {
        self.inbound.get(&InboundKey { address: address.into(), port }).map(|rules| &**rules)
    }

    /// The inbound rules of the policies that name no port. Each inbound has all of them.
    pub fn for_all_ports(&self) -> Vec<&InboundRule> {
        let rules = self.inbound.values().take(1).flat_map(|inbound| &inbound.rules);
        rules.filter(|rule| !rule.names_port()).collect()
    }

    /// The merge of all rules for all clients of the policies that select the dataplane: what holds where
    /// it has no inbound.
    pub fn without_inbound(&self) -> Conf {
        let rules = self.policies.iter().flat_map(|policy| &policy.spec.rules);
        Conf::new(merge(
            strategy(self.kind),
            rules.filter(|rule| rule.matches.is_empty()).map(|rule| rule.conf.value()),
        ))
    }
}

/// The part of [`Rules`] that depends only on which policies select the dataplane.
#[derive(Clone, Debug)]
struct Parts {
    policies: Arc<Vec<Arc<Policy>>>,
    to: Arc<ResourceRules>,
    proxy: Option<Arc<ProxyConf>>,
}

/// About the bytes of an entry in a map.
const ENTRY_BYTES: usize = 256;

impl Parts {
    /// About its bytes, without `to`.
    fn memory(&self) -> usize {
        ENTRY_BYTES + self.policies.len() * 16 + self.proxy.as_ref().map_or(0, |proxy| proxy.conf.memory())
    }
}

fn memory_of_rules(rules: &ResourceRules) -> usize {
    rules.iter().count() * ENTRY_BYTES + rules.own_memory
}

#[derive(Debug, Default)]
struct KnownParts {
    /// By the policies that select a dataplane.
    parts: BTreeMap<Vec<PolicyRun>, Parts>,
    /// By those of them that have items in `to`.
    to: BTreeMap<Vec<u32>, Arc<ResourceRules>>,
    built: BuiltRules,
}

/// Computes [`Rules`] and caches them. It is valid until a policy changes, or a target that one refers to.
#[derive(Debug)]
pub struct MeshRules {
    set: Arc<PolicySet>,
    mesh: Option<Arc<Resource>>,
    resolved: ResolvedSet,
    parts: Mutex<KnownParts>,
    inbound: Mutex<BTreeMap<Vec<PolicyRun>, Arc<InboundRules>>>,
    /// About the bytes of all rules that it has built.
    memory: AtomicUsize,
}

impl MeshRules {
    pub fn new(set: Arc<PolicySet>, destinations: Arc<PolicyTargets>) -> Self {
        let resolved = ResolvedSet::new(&set, &destinations);
        Self {
            set,
            mesh: destinations.mesh().cloned(),
            resolved,
            parts: Mutex::default(),
            inbound: Mutex::default(),
            memory: AtomicUsize::new(0),
        }
    }

    /// Whether it should be replaced. It forgets no rules, and a proxy can ask for new ones again and again by changing its labels.
    pub fn should_evict(&self) -> bool {
        const UNUSED_BYTES_MAX: usize = 64 << 20;
        let memory = self.memory.load(Ordering::Relaxed);
        if memory < UNUSED_BYTES_MAX {
            return false;
        }
        // Nobody waits for a thread that builds rules.
        let (Ok(parts), Ok(inbound)) = (self.parts.try_lock(), self.inbound.try_lock()) else { return false };
        let parts = parts.parts.values().filter(|parts| Arc::strong_count(&parts.policies) > 1);
        let to: BTreeMap<_, _> = parts.clone().map(|parts| (Arc::as_ptr(&parts.to), &*parts.to)).collect();
        let inbound = inbound.values().filter(|rules| Arc::strong_count(rules) > 1).map(|rules| rules.memory());
        let used: usize = parts.map(Parts::memory).chain(to.into_values().map(memory_of_rules)).chain(inbound).sum();
        memory >= UNUSED_BYTES_MAX + 2 * used
    }

    /// The policies.
    pub fn set(&self) -> &Arc<PolicySet> {
        &self.set
    }

    /// Policies that are ignored because they are invalid.
    pub fn invalid(&self) -> &[InvalidPolicy] {
        self.set.invalid()
    }

    /// The rules of a dataplane.
    pub fn rules(&self, subject: &ProxySubject, shadow: Shadow) -> Rules {
        let matched = self.set.match_dataplane(subject, shadow);
        let of_inbound = |(key, policies)| (key, self.inbound_rules(policies));
        let inbound = matched.inbounds.into_iter().map(of_inbound).collect();
        let Parts { policies, to, proxy } = self.parts(matched.policies);
        Rules { kind: self.set.kind(), policies, inbound, to, proxy }
    }

    fn parts(&self, runs: Vec<PolicyRun>) -> Parts {
        let KnownParts { parts, to, built } = &mut *self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = parts.get(&runs) {
            return known.clone();
        }
        let matched = list_positions(&runs);
        let policies: Vec<_> =
            matched.iter().filter_map(|index| self.set.policies().get(*index as usize)).cloned().collect();
        let with_to = matched.iter().zip(&policies).filter(|(_, policy)| !policy.spec.to.is_empty());
        let to = to.entry(with_to.map(|(index, _)| *index).collect()).or_insert_with(|| {
            let rules = self.resolved.rules(&self.set, self.mesh.as_ref(), &matched, built);
            self.memory.fetch_add(memory_of_rules(&rules), Ordering::Relaxed);
            Arc::new(rules)
        });
        let made = Parts {
            to: Arc::clone(to),
            proxy: proxy_conf(self.set.kind(), &policies).map(Arc::new),
            policies: Arc::new(policies),
        };
        parts.insert(runs, made.clone());
        self.memory.fetch_add(made.memory(), Ordering::Relaxed);
        made
    }

    fn inbound_rules(&self, policies: Vec<PolicyRun>) -> Arc<InboundRules> {
        let mut known = self.inbound.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(rules) = known.get(&policies) {
            return Arc::clone(rules);
        }
        let rules = Arc::new(InboundRules::build(&self.set, &list_positions(&policies)));
        known.insert(policies, Arc::clone(&rules));
        self.memory.fetch_add(rules.memory(), Ordering::Relaxed);
        rules
    }
}

/// The merged `default` of the policies, lowest precedence first; `None` if no policy has one.
fn proxy_conf(kind: Kind, policies: &[Arc<Policy>]) -> Option<ProxyConf> {
    let mut origin: Vec<_> = policies.iter().filter(|policy| policy.spec.default.is_some()).cloned().collect();
    // A MeshPassthrough that only lists matches must not inherit the mode `All` from the default policy.
    if origin.iter().any(|policy| !policy.is_default) {
        origin.retain(|policy| !policy.is_default);
    }
    if origin.is_empty() {
        return None;
    }
    let confs = origin.iter().filter_map(|policy| policy.spec.default.as_ref());
    Some(ProxyConf { conf: Conf::new(merge(strategy(kind), confs)), origin, digest: OnceLock::new() })
}
