//! Cache keys for what policies read. They are derived from what each policy declares.

use std::hash::Hash;

use model::Kind;
use policy::{InboundKey, Rules};

use super::context::ProxyContext;
use super::mesh_cache::{InputsHash, digest};
use crate::policies::{POLICIES, Part, Reads};
use crate::proxy_config::digest::InputsHasher;

impl ProxyContext<'_> {
    /// The rules of all policies that edit a part, each with what the policy reads.
    fn editors(&self, part: Part) -> impl Iterator<Item = (&Rules, &'static [Reads])> {
        self.rules.iter().filter_map(move |(kind, rules)| {
            let policy = POLICIES.iter().find(|policy| policy.kind == *kind)?;
            Some((rules, policy.reads(part, rules)?))
        })
    }

    /// Whether any policy has rules for a part.
    pub(super) fn has_rules_for(&self, part: Part) -> bool {
        self.editors(part).any(|(_, reads)| !reads.is_empty())
    }

    /// Whether a policy can edit the whole configuration, so that nothing can be shared.
    pub(super) fn is_edited_as_whole(&self) -> bool {
        self.has_rules_for(Part::Whole)
    }

    /// Hash of all rules for a part of this proxy.
    pub(super) fn rules_for(&self, part: Part) -> InputsHash {
        let policies = self.view.policies();
        let mut hasher = InputsHasher::default();
        for (rules, reads) in self.editors(part) {
            for read in reads {
                match read {
                    Reads::InboundRules => {
                        for (at, inbound) in &*rules.inbound {
                            (rules.kind, at, policies.inbound_digest(inbound)).hash(&mut hasher);
                        }
                    }
                    Reads::DestinationRules => (rules.kind, policies.digests(&rules.to)).hash(&mut hasher),
                    Reads::ProxyConf => proxy_conf(rules).hash(&mut hasher),
                    // This part belongs to one proxy, and is made again whenever the proxy changes.
                    Reads::AffinityLabels | Reads::Proxy => {}
                }
            }
        }
        hasher.digest()
    }

    /// Whether policies read nothing but their rules to edit inbounds, so that proxies can share them.
    pub(super) fn shares_inbounds(&self) -> bool {
        self.editors(Part::Inbounds).all(|(_, reads)| reads.iter().all(|read| *read == Reads::InboundRules))
    }

    /// Hashes of the rules for one inbound.
    pub(super) fn inbound_rules(&self, address: &str, port: u16) -> Vec<(Kind, InputsHash)> {
        let at = InboundKey { address: address.into(), port: u32::from(port) };
        let rules = self.editors(Part::Inbounds).filter_map(|(rules, _)| Some((rules.kind, rules.inbound.get(&at)?)));
        rules.map(|(kind, rules)| (kind, self.view.policies().inbound_digest(rules))).collect()
    }

    /// Hash of everything that policies read about the proxy to edit a shared part, except rules for
    /// destinations and affinity labels.
    pub(super) fn proxy_read_for(&self, part: Part) -> InputsHash {
        let is_read = |wanted| self.editors(part).any(|(_, reads)| reads.contains(&wanted));
        let confs: Vec<_> = self
            .editors(part)
            .filter(|(_, reads)| reads.contains(&Reads::ProxyConf))
            .map(|(r, _)| proxy_conf(r))
            .collect();
        let resource = &self.entry.resource;
        let proxy = is_read(Reads::Proxy).then(|| {
            let collectors: Vec<_> = self
                .otel_backends
                .iter()
                .map(|b| (&b.key, b.spec.json(), &b.meta.labels, b.meta.creation_time))
                .collect();
            let dataplane = (&resource.key.name, &resource.meta.labels, resource.spec.json());
            (dataplane, &self.inputs.metadata, &self.trust_domains, collectors)
        });
        digest((confs, proxy))
    }
}

/// Errors have the name of the last policy.
fn proxy_conf(rules: &Rules) -> impl Hash {
    let proxy = rules.proxy.as_ref();
    (
        rules.kind,
        proxy.map(|proxy| (proxy.conf.value().to_string(), proxy.origin.last().map(|last| &last.resource.key))),
    )
}
