//! What the instances of a gateway share.

use std::sync::Arc;

use model::address::is_ipv6;
use model::registry::ROUTES;
use model::{Fault, FaultReason};
use policy::Policy;

use super::listeners::GatewayListeners;
use crate::generators::gateway::{BackendClient, MemoryBudget, choose_bind_address};
use crate::mesh_cache::{GatewayRoute, OutboundResources};
use crate::policies::Part;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::GatewayEntry;

impl ProxyContext<'_> {
    /// What a gateway depends on, besides the inputs of outbounds; `None` for other proxies.
    pub(in crate::proxy_builder) fn hash_gateway_inputs(&self) -> Option<InputsHash> {
        let gateway = self.entry.gateway.as_ref()?;
        let routes =
            self.list_gateway_routes().map(|it| (it.cache_key(), it.resource.spec.json(), self.hash_users(it)));
        let routes = Vec::from_iter(routes);
        Some(digest((self.hash_listener_inputs(gateway), self.describe_client(gateway), routes)))
    }

    /// The clusters of each route, and then the listeners. The routes are added to `used`.
    pub(in crate::proxy_builder) fn share_gateway(
        &self,
        used: &mut Vec<Arc<GatewayRoute>>,
    ) -> Vec<Arc<OutboundResources>> {
        let Some(gateway) = &self.entry.gateway else { return Vec::new() };
        let client = self.describe_client(gateway);
        let inputs = self.outbound_inputs();
        let policies = Vec::from_iter(self.list_gateway_routes().cloned());
        used.extend(policies.iter().map(|policy| self.share_gateway_route(policy, &client, inputs)));
        let key = digest((self.hash_listener_inputs(gateway), Vec::from_iter(used.iter().map(|route| route.key))));
        let listeners = self.shared().outbounds.get_or_make(key, || {
            let routes = policies.iter().zip(&*used).map(|(policy, route)| (&policy.resource.key, &**route)).collect();
            let (mut set, mut unapplied) =
                GatewayListeners { proxy: self, gateway, policies: &policies, routes }.build();
            // An older one would reject the routes that check tokens, and go on without the check.
            if !self.inputs.metadata.verifies_tokens_per_route() {
                set.listeners.clear();
                let message = "an instance has no listeners, because gateways need Envoy 1.40 or later";
                unapplied.push(Fault::new(&gateway.resource.key, FaultReason::InvalidConfiguration, message));
            }
            let mut encoded = self.finish(Part::Gateway, &self.traits(), set);
            encoded.problems.unapplied.extend(unapplied);
            OutboundResources::without_address(encoded)
        });
        used.iter().map(|route| Arc::clone(&route.clusters)).chain([listeners]).collect()
    }

    pub(super) fn choose_bind_address(&self) -> &str {
        choose_bind_address(self.entry.spec.address(), self.inputs.metadata.ipv6_enabled)
    }

    /// Within each kind, the lowest precedence is first.
    fn list_gateway_routes(&self) -> impl Iterator<Item = &Arc<Policy>> {
        let rules = ROUTES.into_iter().filter_map(|kind| self.rules.get(&kind));
        rules.flat_map(|rules| rules.policies.iter()).filter(|policy| policy.spec.is_gateway_route)
    }

    fn hash_listener_inputs(&self, gateway: &GatewayEntry) -> InputsHash {
        let of_mesh = self.rules_digest(self.destination_rules(), &model::Kri::mesh(self.view.mesh()));
        let budget = MemoryBudget::for_proxy(&self.inputs.metadata);
        self.key(
            Part::Inbounds,
            (gateway.hash, self.choose_bind_address(), budget, &self.authorization_checks, of_mesh),
        )
    }

    fn describe_client<'a>(&'a self, gateway: &'a GatewayEntry) -> BackendClient<'a> {
        let certificate = gateway.spec.conf.backend_certificate.as_ref().and_then(|secret| gateway.certificate(secret));
        BackendClient {
            gateway: gateway.name(),
            system_ca_path: &self.inputs.metadata.system_ca_path,
            has_certificate: certificate.is_some(),
            has_ipv6_address: is_ipv6(self.entry.spec.address()),
            budget: MemoryBudget::for_proxy(&self.inputs.metadata),
        }
    }
}
