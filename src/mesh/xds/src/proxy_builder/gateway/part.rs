//! The clusters and listeners that the instances of a gateway share.

use std::sync::Arc;

use model::address::is_ipv6;
use model::registry::ROUTES;
use model::{Fault, FaultReason};
use policy::Policy;

use super::listeners::GatewayListeners;
use super::routes::RouteBuilder;
use super::rules::hash_users;
use crate::generators::gateway::{BackendClient, MemoryBudget, choose_bind_address};
use crate::mesh_cache::{GatewayRoute, OutboundResources};
use crate::policies::Part;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::GatewayEntry;

/// A proxy that runs a gateway.
pub(in crate::proxy_builder) struct GatewayInstance<'a> {
    proxy: &'a ProxyContext<'a>,
    gateway: &'a GatewayEntry,
}

impl<'a> GatewayInstance<'a> {
    /// `None` unless the proxy runs a gateway.
    pub(in crate::proxy_builder) fn for_proxy(proxy: &'a ProxyContext<'a>) -> Option<Self> {
        Some(Self { proxy, gateway: proxy.entry.gateway.as_deref()? })
    }

    /// A hash of what the gateway depends on, besides the inputs of outbounds.
    pub(in crate::proxy_builder) fn hash_inputs(&self) -> InputsHash {
        let routes =
            self.list_routes().map(|it| (it.cache_key(), it.resource.spec.json(), hash_users(self.proxy.view, it)));
        let routes = Vec::from_iter(routes);
        digest((self.hash_listener_inputs(), self.describe_client(), routes))
    }

    /// The clusters of each route, and then the listeners. The routes are added to `used`.
    pub(in crate::proxy_builder) fn share(&self, used: &mut Vec<Arc<GatewayRoute>>) -> Vec<Arc<OutboundResources>> {
        let Self { proxy, gateway } = *self;
        let client = self.describe_client();
        let inputs = proxy.outbound_inputs();
        let policies = Vec::from_iter(self.list_routes().cloned());
        used.extend(policies.iter().map(|policy| RouteBuilder { proxy, policy, client: &client }.share(inputs)));
        let key = digest((self.hash_listener_inputs(), Vec::from_iter(used.iter().map(|route| route.key))));
        let listeners = proxy.shared().outbounds.get_or_make(key, || {
            let routes = policies.iter().zip(&*used).map(|(policy, route)| (&policy.resource.key, &**route)).collect();
            let bind_address = self.choose_bind_address();
            let (mut set, mut unapplied) =
                GatewayListeners { proxy, gateway, bind_address, policies: &policies, routes }.build();
            // An older Envoy would reject the routes that check tokens, and go on without the check.
            if !proxy.inputs.metadata.verifies_tokens_per_route() {
                set.listeners.clear();
                let message = "an instance has no listeners, because gateways need Envoy 1.40 or later";
                unapplied.push(Fault::new(&gateway.resource.key, FaultReason::InvalidConfiguration, message));
            }
            let mut encoded = proxy.finish(Part::Gateway, &proxy.traits(), set);
            encoded.problems.unapplied.extend(unapplied);
            OutboundResources::without_address(encoded)
        });
        used.iter().map(|route| Arc::clone(&route.clusters)).chain([listeners]).collect()
    }

    fn choose_bind_address(&self) -> &str {
        choose_bind_address(self.proxy.entry.spec.address(), self.proxy.inputs.metadata.ipv6_enabled)
    }

    /// Within each kind, the lowest precedence is first.
    fn list_routes(&self) -> impl Iterator<Item = &Arc<Policy>> {
        let rules = ROUTES.into_iter().filter_map(|kind| self.proxy.rules.get(&kind));
        rules.flat_map(|rules| rules.policies.iter()).filter(|policy| policy.spec.is_gateway_route)
    }

    fn hash_listener_inputs(&self) -> InputsHash {
        let of_mesh =
            self.proxy.rules_digest(self.proxy.destination_rules(), &model::Kri::mesh(self.proxy.view.mesh()));
        let budget = MemoryBudget::for_proxy(&self.proxy.inputs.metadata);
        self.proxy.key(
            Part::Inbounds,
            (self.gateway.hash, self.choose_bind_address(), budget, &self.proxy.authorization_checks, of_mesh),
        )
    }

    fn describe_client(&self) -> BackendClient<'a> {
        let gateway = self.gateway;
        let certificate = gateway.spec.conf.backend_certificate.as_ref().and_then(|secret| gateway.certificate(secret));
        BackendClient {
            gateway: gateway.name(),
            system_ca_path: &self.proxy.inputs.metadata.system_ca_path,
            has_certificate: certificate.is_some(),
            has_ipv6_address: is_ipv6(self.proxy.entry.spec.address()),
            budget: MemoryBudget::for_proxy(&self.proxy.inputs.metadata),
        }
    }
}
