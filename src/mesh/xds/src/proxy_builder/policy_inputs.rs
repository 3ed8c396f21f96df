//! The rules of a proxy, and hashes of what policies read. These are derived from what each policy declares.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::Deref;
use std::sync::{Arc, OnceLock, Weak};

use model::{Kind, Kri, registry};
use policy::{InboundRules, MeshRules, ProxyConf, ResourceRules, RuleOrigin, Rules, Shadow};
use prost::Message;

use super::context::ProxyContext;
use super::proxy_cache::points_to;
use crate::bootstrap::Feature;
use crate::policies::authorizers::AuthorizationCheck;
use crate::policies::{POLICIES, Part, Reads};
use crate::proxy_config::digest::{InputsHash, InputsHasher, digest};
use crate::view::{DataplaneEntry, MeshView, Policies};

/// The rules of all policies for one Dataplane, by kind.
#[derive(Debug, Default)]
pub(super) struct ProxyRules {
    by_kind: BTreeMap<Kind, Rules>,
    /// For each of [`POLICIES`] and each of [`Reads`], the hash of these rules; 0 without any.
    hashes: [[InputsHash; 4]; POLICIES.len()],
    policies: Weak<Policies>,
    versions: Vec<(Kind, Weak<OnceLock<MeshRules>>)>,
}

impl Deref for ProxyRules {
    type Target = BTreeMap<Kind, Rules>;

    fn deref(&self) -> &Self::Target {
        &self.by_kind
    }
}

impl ProxyRules {
    /// Whether they were matched with the policies of this view.
    pub(super) fn are_current(&self, view: &MeshView) -> bool {
        points_to(&self.policies, view.policies())
    }

    /// Matches the kinds that have changed. The other arguments are the same in each call; `listeners` are the addresses
    /// that inbound rules apply to.
    pub(super) fn update(
        &mut self,
        view: &MeshView,
        entry: &DataplaneEntry,
        shadow: Shadow,
        listeners: &[(&str, u16)],
    ) {
        view.shared_parts.count(|count| &mut count.matched);
        let policies = view.policies();
        let current = view.policies().rule_versions();
        if self.versions.iter().map(|(kind, _)| kind).ne(current.keys()) {
            *self = Self { versions: current.keys().map(|kind| (*kind, Weak::new())).collect(), ..Self::default() };
        }
        self.policies = Arc::downgrade(policies);
        let versions = self.versions.iter_mut().zip(current.values());
        for ((kind, own), version) in versions.filter(|((_, own), version)| !points_to(own, version)) {
            let Some(rules) = policies.rules_for(*kind).map(|all| all.rules(&entry.subject, shadow)) else { continue };
            if let Some(index) = POLICIES.iter().position(|policy| policy.kind == *kind) {
                self.hashes[index] = hash_rules(view, &rules, listeners);
            }
            self.by_kind.insert(*kind, rules);
            *own = Arc::downgrade(version);
        }
    }

    /// See [`crate::policies::ProxyTraits::authorization_checks`].
    pub(super) fn list_authorization_checks(
        &self,
        view: &MeshView,
        entry: &DataplaneEntry,
    ) -> Vec<Vec<AuthorizationCheck>> {
        let Some(rules) = self.get(&registry::MESH_EXTERNAL_AUTHORIZATION).filter(|it| !it.inbound.is_empty()) else {
            return Vec::new();
        };
        let checks = entry.list_inbounds().into_iter().map(|inbound| {
            let own = rules.inbound(&inbound.address, inbound.port.into()).filter(|_| inbound.protocol.is_http());
            own.map(|own| view.list_authorization_checks(entry, inbound.port.into(), own)).unwrap_or_default()
        });
        checks.collect()
    }

    /// The hashes of the wanted rules that policies read for a part.
    pub(super) fn hashes(&self, part: Part, is_wanted: fn(Reads) -> bool) -> Vec<InputsHash> {
        let mut hashes = Vec::with_capacity(POLICIES.len());
        for (policy, own) in POLICIES.iter().zip(&self.hashes) {
            let reads = policy.reads(part).unwrap_or_default().iter().filter(|read| is_wanted(**read));
            hashes.extend(reads.map(|read| own[*read as usize]));
        }
        hashes
    }
}

/// In the order of [`Reads`]. Inbounds count by their position, because their addresses differ by proxy.
fn hash_rules(view: &MeshView, rules: &Rules, listeners: &[(&str, u16)]) -> [InputsHash; 4] {
    let of_mesh = || hash_each_target(&rules.to).get(&Kri::mesh(view.mesh())).copied().unwrap_or_default();
    let of_listener = |(address, port): &(&str, u16)| {
        let (_, own) = rules.inbound.iter().find(|(at, _)| at.port == u32::from(*port) && *at.address == **address)?;
        Some(hash_inbound_rules(own))
    };
    [
        if rules.inbound.is_empty() { 0 } else { digest(listeners.iter().map(of_listener).collect::<Vec<_>>()) },
        if rules.to.is_empty() { 0 } else { hash_destination_rules(&rules.to) },
        rules.proxy.as_ref().map_or(0, |conf| hash_proxy_conf(conf)),
        if rules.to.is_empty() { 0 } else { of_mesh() },
    ]
}

/// The hash of each rule, by its target. It covers the items of the rule. The merged conf is not enough: items are merged again for
/// routes, those of producers are restricted, and routes and errors have the names of their policies.
pub(super) fn hash_each_target(rules: &Arc<ResourceRules>) -> Arc<BTreeMap<Kri, InputsHash>> {
    let mut known = BTreeMap::new();
    let mut hash_item = |RuleOrigin { policy, rule_index }: &RuleOrigin| {
        *known
            .entry((Arc::as_ptr(policy), *rule_index))
            .or_insert_with(|| digest(policy.cache_key_of_item(*rule_index)))
    };
    Arc::clone(rules.digests(|items| digest(items.iter().map(&mut hash_item).collect::<Vec<_>>())))
}

/// A hash of all of [`hash_each_target`]. Computed once per set of rules.
pub(super) fn hash_destination_rules(rules: &Arc<ResourceRules>) -> InputsHash {
    rules.digest(|| digest(hash_each_target(rules)))
}

/// A hash of the conf for a whole proxy, and of its policies, which errors name. Computed once per conf.
pub(super) fn hash_proxy_conf(conf: &ProxyConf) -> InputsHash {
    let policies = conf.origin.iter().map(|it| (&it.resource.key, it.spec.default.as_ref().map(ToString::to_string)));
    conf.digest(|| digest(policies.collect::<Vec<_>>()))
}

/// A hash of the rules for an inbound. Computed once per set of rules.
fn hash_inbound_rules(rules: &Arc<InboundRules>) -> InputsHash {
    rules.digest(|rules| {
        let mut hasher = InputsHasher::default();
        for rule in rules {
            let matched = serde_json::to_string(&rule.matched).unwrap_or_default();
            let origin = rule.origin.policy.cache_key();
            let conf = rule.conf.digest(|conf| digest(conf.to_string()));
            (matched, conf, origin, rule.origin.rule_index).hash(&mut hasher);
        }
        hasher.digest()
    })
}

impl ProxyContext<'_> {
    /// Hash of what policies, patches and guards can read in every part with listeners or clusters.
    pub(super) fn hash_common_inputs(&self) -> InputsHash {
        let mut hasher = InputsHasher::default();
        let tls = (&self.identity, &self.transition, self.upstream_tls.as_ref().map(Message::encode_to_vec));
        let has_values = self.values.placeholders().map(str::is_empty);
        let reports = (self.inputs.metadata.reports_calls(), self.has(Feature::LossReports));
        let features = (self.inputs.metadata.has_old_envoy(), reports, self.inputs.form);
        (tls, self.internal(), has_values, features, self.inputs.metadata.verifies_tokens_per_route())
            .hash(&mut hasher);
        let patches = self.rules.get(&registry::MESH_PROXY_PATCH).and_then(|rules| rules.proxy.as_ref());
        patches.map(|conf| hash_proxy_conf(conf)).hash(&mut hasher);
        for backend in &self.otel_backends {
            (&backend.key, backend.spec.json(), &backend.meta.labels, backend.meta.creation_time).hash(&mut hasher);
        }
        hasher.digest()
    }

    /// The key of a part: the common inputs, the rules that policies read for it, and its `other` inputs.
    pub(super) fn key(&self, part: Part, other: impl Hash) -> InputsHash {
        digest((self.common_inputs, self.rules.hashes(part, |_| true), other))
    }

    /// The rules of the kinds that say anything about destinations.
    pub(super) fn destination_rules(&self) -> impl Iterator<Item = &Rules> {
        self.rules.values().filter(|rules| !rules.to.is_empty())
    }

    /// Hash of what these rules say about one port of a destination.
    pub(super) fn rules_digest<'r>(&self, rules: impl IntoIterator<Item = &'r Rules>, port: &Kri) -> InputsHash {
        let targets = [port, &port.with_section(""), &Kri::mesh(self.view.mesh())];
        let mut hasher = InputsHasher::default();
        for rules in rules {
            let digests = hash_each_target(&rules.to);
            let own = targets.map(|target| digests.get(target));
            if own.iter().any(Option::is_some) {
                (rules.kind, own).hash(&mut hasher);
            }
        }
        hasher.digest()
    }
}
