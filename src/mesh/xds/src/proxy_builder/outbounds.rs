//! The listeners and clusters of outbounds. Each outbound is shared by all proxies with the same rules for its destination,
//! and the list of them by all proxies with the same destinations and rules.

mod route_inputs;

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Fault, FaultReason, Kind, Kri, registry};
use policy::Rules;
use policy::backend::{self, Unresolved};

use self::route_inputs::hash_route_inputs;
use super::assemble::Adapted;
use super::context::ProxyContext;
use super::gateway::GatewayInstance;
use super::own_calls::{share_authorizer, share_service};
use super::policy_inputs::hash_destination_rules;
use crate::generators::outbound::OutboundListener;
use crate::mesh_cache::{
    EncodedPart, Lookups, OutboundPart, OutboundResources, Problems, find_variant, list_runtime_keys,
};
use crate::policies::destinations::OutboundInputs;
use crate::policies::mesh_http_route::{self, HttpRules};
use crate::policies::mesh_proxy_patch::{Patches, added_len_max};
use crate::policies::mesh_tcp_route::{self, TcpRules};
use crate::policies::{Part, Reads};
use crate::proxy_config::Layer;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::ResourceSet;

impl ProxyContext<'_> {
    pub(super) fn outbounds_key(&self) -> InputsHash {
        let rules = self.destination_rules().map(|rules| (rules.kind, hash_destination_rules(&rules.to)));
        let gateway = GatewayInstance::for_proxy(self).map(|gateway| gateway.hash_inputs());
        let destinations = (self.outbounds.hash, self.list_authorizers(), &self.receivers, gateway);
        digest((destinations, self.view.ports_version(), self.outbound_inputs(), rules.collect::<Vec<_>>()))
    }

    /// Hash of what all outbounds depend on, besides destinations and their rules.
    pub(super) fn outbound_inputs(&self) -> InputsHash {
        let confs = self.rules.hashes(Part::Outbound, |read| read != Reads::DestinationRules);
        digest((self.common_inputs, &self.outbound_traits, confs))
    }

    pub(super) fn outbound_part(&self, key: InputsHash) -> Adapted<OutboundPart> {
        let shared = self.shared().outbound_lists.get_or_make(key, || self.outbound_list());
        let mut listeners = shared.all.listeners.clone();
        let mut own = BTreeSet::new();
        for address in self.addresses_without_outbounds() {
            let later = &shared.each[shared.each.partition_point(|outbound| *outbound.address < *address)..];
            let there = later.iter().take_while(|outbound| outbound.address == address);
            own.extend(there.flat_map(|outbound| outbound.encoded.listeners.entries()).map(|it| &it.resource.name));
        }
        if !own.is_empty() {
            let others = listeners.entries().iter().filter(|listener| !own.contains(&listener.resource.name));
            listeners = Layer::from_ordered(others.cloned().collect());
        }
        Adapted { clusters: shared.all.clusters.clone(), listeners, shared }
    }

    /// A Pod of a headless service gets no listener at its own addresses: see `MeshView::own_addresses`. It keeps the
    /// cluster, so that it shares all clusters and endpoints with the other proxies.
    pub(super) fn addresses_without_outbounds(&self) -> BTreeSet<&str> {
        if self.is_transparent || self.binds_outbounds { self.view.own_addresses(self.entry) } else { BTreeSet::new() }
    }

    fn outbound_list(&self) -> OutboundPart {
        self.shared().count(|count| &mut count.assembled_outbounds);
        let mut problems = Problems { unapplied: self.outbounds.unapplied.clone(), ..Problems::default() };
        let inputs = self.outbound_inputs();
        let mut patches = self.patches.as_deref();
        let mut each = Vec::new();
        let mut lookups = Lookups::default();
        // Each backend counts, so that no route can use up the limit of the other outbounds.
        let mut count = 2 * self.outbounds.list.len();
        for outbound in self.outbounds.list.iter() {
            if let Some(patches) = patches.take_if(|_| problems.patched_len > added_len_max(count)) {
                problems.unapplied.extend(patches.too_large());
            }
            if let Some(resources) = self.outbound(outbound, inputs, patches, &mut lookups) {
                problems.add(&resources.encoded.problems);
                count += resources.backends.len();
                each.push(resources);
            }
        }
        if let Some(gateway) = GatewayInstance::for_proxy(self) {
            let resources = gateway.share(&mut lookups.gateway_routes);
            each.extend(resources.into_iter().inspect(|it| problems.add(&it.encoded.problems)));
        }
        for authorizer in self.list_authorizers() {
            each.extend(share_authorizer(self, authorizer, &each).inspect(|it| problems.add(&it.encoded.problems)));
        }
        // Two addresses can lead to the same port.
        for (name, port) in BTreeSet::from_iter(self.receivers.iter().map(|it| (it.name_cluster(), &it.port))) {
            each.extend(share_service(self, &name, port).inspect(|it| problems.add(&it.encoded.problems)));
        }
        problems.unapplied.sort();
        problems.unapplied.dedup();
        let parts = || each.iter().map(|outbound| &outbound.encoded);
        let merge =
            |layer: fn(&EncodedPart) -> &Layer| parts().flat_map(|part| layer(part).entries()).cloned().collect();
        let all = EncodedPart {
            clusters: merge(|part| &part.clusters),
            listeners: merge(|part| &part.listeners),
            routes: merge(|part| &part.routes),
            filters: merge(|part| &part.filters),
            secrets: merge(|part| &part.secrets),
            eds: parts().flat_map(|part| &part.eds.list).cloned().collect(),
            problems,
            ..EncodedPart::default()
        };
        let runtime_keys = list_runtime_keys(&each);
        each.sort_by(|a, b| a.address.cmp(&b.address));
        OutboundPart { all, each, runtime_keys, _lookups: lookups }
    }

    /// `None` if the destination does not exist.
    fn outbound(
        &self,
        outbound: &OutboundListener,
        inputs: InputsHash,
        patches: Option<&Patches>,
        lookups: &mut Lookups,
    ) -> Option<Arc<OutboundResources>> {
        let port = self.view.port(&outbound.destination)?;
        let rules = self.rules_digest(self.destination_rules(), &outbound.destination);
        let routes = hash_route_inputs(self, &outbound.destination, rules, &mut lookups.backends);
        let key = digest((outbound, port.client_hash, inputs, patches.is_some(), rules, routes));
        let shared = |key| self.shared().outbounds.get_or_make(key, || self.make_outbound(outbound, patches));
        let first = shared(key);
        // Only now the backends are known. This proxy may have other rules for them than the one that came first.
        let own: Vec<_> =
            first.backends.iter().map(|(to, _)| self.rules_digest(self.destination_rules(), to)).collect();
        if first.backends.iter().map(|(_, rules)| rules).eq(&own) {
            return Some(first);
        }
        lookups.outbounds.push(first);
        Some(shared(digest((key, own))))
    }

    fn make_outbound(&self, outbound: &OutboundListener, patches: Option<&Patches>) -> OutboundResources {
        self.shared().count(|count| &mut count.generated_outbounds);
        let mut unapplied = Vec::new();
        let mut set = self.routed(std::slice::from_ref(outbound), &mut unapplied);
        let backends = set.clusters.values().filter_map(|cluster| cluster.destination.as_ref());
        let backends = backends.filter(|backend| **backend != outbound.destination);
        let backends = backends.map(|to| (to.clone(), self.rules_digest(self.destination_rules(), to))).collect();
        let mut problems = self.edit(Part::Outbound, &self.traits(), patches, &mut set);
        problems.unapplied.append(&mut unapplied);
        let patched = patches.zip(problems.unmatched.as_ref()).and_then(|(patches, unmatched)| {
            let rules = || self.rules_digest(self.destination_rules(), &outbound.destination);
            // A proxy never runs without a guard, and only an outbound that Envoy has can keep its last good version.
            let own_name = (!patches.guards.is_subset(unmatched)).then(|| set.listeners.keys().next());
            patches.has_matched(unmatched).then(|| digest((unmatched, rules(), own_name)))
        });
        let variant = Some(find_variant(&mut set, patched));
        OutboundResources { encoded: self.encode(set, problems), address: outbound.address.clone(), backends, variant }
    }

    /// Listeners and clusters of outbounds, with routes applied.
    pub(super) fn routed(&self, outbounds: &[OutboundListener], unapplied: &mut Vec<Fault>) -> ResourceSet {
        let traits = &self.outbound_traits;
        let identity = self.identity.as_ref();
        let inputs = OutboundInputs { outbounds, traits, identity, destinations: self.view };
        let rules_for = |kind: Kind| self.rules.get(&kind).cloned().unwrap_or_else(|| Rules::none(kind));
        let http = rules_for(registry::MESH_HTTP_ROUTE);
        let tcp = rules_for(registry::MESH_TCP_ROUTE);
        let mut set = ResourceSet::new();
        mesh_http_route::generate(
            &inputs,
            |outbound| HttpRules::from_rule(http.to.compute(&outbound.destination)?, unapplied),
            &mut set,
        );
        mesh_tcp_route::generate(
            &inputs,
            |outbound| TcpRules::for_destination(&tcp, &http, &outbound.destination, unapplied),
            &mut set,
        );
        for outbound in outbounds {
            unapplied
                .extend([&http, &tcp].into_iter().flat_map(|rules| self.unused_backends(rules, &outbound.destination)));
        }
        set
    }

    /// The first backend of each item of a route that would have a destination if it named its namespace and zone.
    fn unused_backends(&self, routes: &Rules, called: &Kri) -> impl Iterator<Item = Fault> {
        routes.to.compute(called).into_iter().flat_map(|rule| &rule.origin).filter_map(move |item| {
            let referrer = self.view.settings().referrer(&item.policy.kri.namespace, Some(called));
            let index = item.rule_index;
            let why = Unresolved::OnlyElsewhere;
            let backend = backend::list_in_route(&item.policy.spec.to[index].conf)
                .find(|backend| referrer.resolve(backend, self.view.policies().destinations()).err() == Some(why))?;
            let message = format!("spec.to[{index}]: the backend {:?} is not used: {why}", backend.target.labels?);
            Some(Fault { key: item.policy.resource.key.clone(), reason: FaultReason::UnresolvedReference, message })
        })
    }
}
