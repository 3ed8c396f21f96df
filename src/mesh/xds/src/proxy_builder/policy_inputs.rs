//! Hashes of what policies read. They are derived from what each policy declares.

use std::hash::Hash;

use model::{Kri, registry};
use policy::Rules;
use prost::Message;

use super::context::ProxyContext;
use super::mesh_cache::{InputsHash, digest};
use crate::policies::{POLICIES, Part, Reads};
use crate::proxy_config::digest::InputsHasher;

impl ProxyContext<'_> {
    /// Hash of what policies, patches and guards can read in every part with listeners or clusters.
    pub(super) fn hash_common_inputs(&self) -> InputsHash {
        let mut hasher = InputsHasher::default();
        let tls = (&self.identity, self.upstream_tls.as_ref().map(Message::encode_to_vec));
        let has_values = self.values.placeholders().map(str::is_empty);
        (tls, self.internal(), has_values, self.inputs.metadata.has_old_envoy()).hash(&mut hasher);
        let patches = self.rules.get(&registry::MESH_PROXY_PATCH).and_then(|rules| rules.proxy.as_ref());
        patches.map(|conf| self.view.policies().proxy_digest(conf)).hash(&mut hasher);
        for backend in &self.otel_backends {
            (&backend.key, backend.spec.json(), &backend.meta.labels, backend.meta.creation_time).hash(&mut hasher);
        }
        hasher.digest()
    }

    /// The key of a part: the common inputs, the rules that policies read for it, and its `other` inputs.
    pub(super) fn key(&self, part: Part, other: impl Hash) -> InputsHash {
        digest((self.common_inputs, self.rule_hashes(part, |_| true), other))
    }

    /// Hashes of the rules that policies read for a part, each with its place. Addresses of inbounds are left out.
    pub(super) fn rule_hashes(&self, part: Part, is_wanted: fn(Reads) -> bool) -> Vec<([u32; 3], InputsHash)> {
        let (policies, mut hashes) = (self.view.policies(), Vec::new());
        for (index, policy) in (0..).zip(POLICIES) {
            let Some(reads) = policy.reads(part) else { continue };
            let Some(rules) = self.rules.get(&policy.kind) else { continue };
            for read in reads.iter().copied().filter(|read| is_wanted(*read)) {
                let mut add = |listener, hash| hashes.push(([index, read as u32, listener], hash));
                match read {
                    Reads::InboundRules => {
                        for (listener, (address, port)) in (0..).zip(self.listening_addresses()) {
                            let own = rules
                                .inbound
                                .iter()
                                .find(|(at, _)| at.port == u32::from(port) && *at.address == *address);
                            own.into_iter().for_each(|(_, own)| add(listener, policies.inbound_digest(own)));
                        }
                    }
                    Reads::DestinationRules if rules.to.is_empty() => {}
                    Reads::DestinationRules => add(0, policies.to_digest(&rules.to)),
                    Reads::ProxyConf => rules.proxy.iter().for_each(|conf| add(0, policies.proxy_digest(conf))),
                }
            }
        }
        hashes
    }

    fn listening_addresses(&self) -> impl Iterator<Item = (&str, u16)> {
        let inbounds = self.inbounds.iter().map(|inbound| (inbound.address.as_str(), inbound.port));
        inbounds.chain(self.zone_listeners.iter().map(|listener| (listener.address.as_str(), listener.port)))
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
            let digests = self.view.policies().digests(&rules.to);
            let own = targets.map(|target| digests.get(target));
            if own.iter().any(Option::is_some) {
                (rules.kind, own).hash(&mut hasher);
            }
        }
        hasher.digest()
    }
}
