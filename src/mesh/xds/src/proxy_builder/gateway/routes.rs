//! The Envoy routes and clusters of one route of a gateway. They do not depend on its listeners, or on other routes.

use std::hash::Hash;
use std::sync::Arc;

use model::kinds::mesh_http_route::{HttpRouteRule, MeshHttpRoute};
use model::kinds::mesh_tcp_route::MeshTcpRoute;
use model::registry::MESH_TIMEOUT;
use model::{Fault, FaultReason, Kri};
use policy::Policy;
use policy::backend::list_in_policy;

use super::rules::{describe_matches, hash_users, match_verified_address};
use crate::envoy::route::route::Action;
use crate::envoy::{duration, seconds};
use crate::generators::envoy_builders::workload_http_options;
use crate::generators::external_service::external_destination;
use crate::generators::gateway::{BackendClient, GatewayFilters};
use crate::generators::zone_proxy::egress::build_external_cluster;
use crate::mesh_cache::{GatewayRoute, OutboundResources, RouteItem};
use crate::names::port_of_cluster;
use crate::policies::destinations::{Destinations, OutboundInputs};
use crate::policies::mesh_http_route::RuleSource;
use crate::policies::mesh_http_route::gateway::generate_rule;
use crate::policies::mesh_timeout::UNUSED_CONNECTION;
use crate::policies::{Part, mesh_tcp_route};
use crate::protocol::Protocol;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::{InputsHash, InputsHasher};
use crate::resource_set::{ListenerResource, ResourceSet};

/// As Envoy recommends for an edge proxy. Without it, any client could keep requests to applications open for ever.
const STREAM_IDLE_TIMEOUT_S: i64 = 300;

/// The outbounds of the rules of a route.
#[derive(Default)]
pub(super) struct RuleOutbounds<'a> {
    pub(super) set: ResourceSet,
    /// The index of the item, and the rule unless it is for TCP. The listener has the position in this list as its name.
    rules: Vec<(usize, Option<&'a HttpRouteRule>)>,
    /// For each item of a MeshHTTPRoute.
    host_filters: Vec<GatewayFilters>,
    pub(super) unapplied: Vec<Fault>,
}

impl<'a> RuleOutbounds<'a> {
    fn add(&mut self, item: usize, rule: Option<&'a HttpRouteRule>, mut listener: ListenerResource) {
        listener.listener.name = self.rules.len().to_string();
        self.rules.push((item, rule));
        self.set.add_listener(listener);
    }
}

/// Builds one route for an instance of a gateway.
pub(super) struct RouteBuilder<'a> {
    pub(super) proxy: &'a ProxyContext<'a>,
    /// The MeshHTTPRoute or MeshTCPRoute.
    pub(super) policy: &'a Policy,
    pub(super) client: &'a BackendClient<'a>,
}

impl<'a> RouteBuilder<'a> {
    /// `inputs` is the hash of what all outbounds depend on.
    pub(super) fn share(&self, inputs: InputsHash) -> Arc<GatewayRoute> {
        let Self { proxy, policy, client } = *self;
        let mut hasher = InputsHasher::default();
        let of_route = proxy.rules_digest(proxy.destination_rules(), &policy.kri);
        (inputs, client, policy.cache_key(), policy.resource.spec.json(), of_route).hash(&mut hasher);
        hash_users(proxy.view, policy).hash(&mut hasher);
        for backend in list_in_policy(policy) {
            let port =
                proxy.view.resolve(&policy.kri.namespace, &policy.kri, &backend).and_then(|kri| proxy.view.port(&kri));
            port.map(|it| (it.client_hash, proxy.rules_digest(proxy.destination_rules(), &it.port.kri)))
                .hash(&mut hasher);
        }
        let key = hasher.digest();
        proxy.shared().gateway_routes.get_or_make(key, || self.build(key))
    }

    fn build(&self, key: InputsHash) -> GatewayRoute {
        let Self { proxy, policy, client } = *self;
        proxy.shared().count(|count| &mut count.generated_outbounds);
        let RuleOutbounds { mut set, rules, host_filters, mut unapplied } = self.generate_rules();
        unapplied.extend(self.call_external_services_directly(&mut set));
        client.budget.limit_backends(&mut set);
        let mut problems = proxy.edit(Part::Outbound, &proxy.traits(), proxy.patches.as_deref(), &mut set);
        problems.unapplied.extend(unapplied);
        close_unused_connections(&mut set);
        let mut items = Vec::from_iter(policy.spec.to.iter().map(|_| RouteItem::default()));
        items.iter_mut().zip(host_filters).for_each(|(item, filters)| item.host_filters = filters);
        let mut listeners = std::mem::take(&mut set.listeners);
        for (position, (item, rule)) in rules.into_iter().enumerate() {
            let Some((listener, item)) = listeners.get_mut(&position.to_string()).zip(items.get_mut(item)) else {
                continue;
            };
            self.end_idle_streams(listener);
            if let Some(rule) = rule {
                let hosts = listener.route_configs_mut().flat_map(|config| config.virtual_hosts.drain(..));
                item.http.extend(describe_matches(rule, hosts));
            }
            item.tcp = listener.tcp_proxies_mut().next().map(|proxy| Box::new(std::mem::take(proxy)));
        }
        GatewayRoute { key, clusters: Arc::new(OutboundResources::without_address(proxy.encode(set, problems))), items }
    }

    fn generate_rules(&self) -> RuleOutbounds<'a> {
        let Self { proxy, policy, client } = *self;
        let traits = &proxy.outbound_traits;
        let identity = proxy.identity.as_ref();
        let inputs = OutboundInputs { outbounds: &[], traits, identity, destinations: proxy.view };
        let mut all = RuleOutbounds::default();
        let mesh = Kri::mesh(proxy.view.mesh());
        for (item, to) in policy.resource.spec::<MeshHttpRoute>().into_iter().flat_map(|spec| &spec.to).enumerate() {
            let source = RuleSource::new(policy, item);
            let host_filters = to.default.as_ref().map(|settings| self.build_filters(settings, &mut all));
            all.host_filters.push(host_filters.unwrap_or_default());
            for rule in &to.rules {
                let (mut listener, errors) = generate_rule(&inputs, client, &mesh, (rule, &source), &mut all.set);
                all.unapplied.extend(errors.iter().map(|why| {
                    Fault::new(
                        &policy.resource.key,
                        FaultReason::InvalidConfiguration,
                        format!("spec.to[{item}]: requests fail: {why}"),
                    )
                }));
                self.add_rule_filters(&rule.default, &mut listener, &mut all);
                listener.routes_mut().for_each(match_verified_address);
                all.add(item, Some(rule), listener);
            }
        }
        for (item, to) in policy.resource.spec::<MeshTcpRoute>().into_iter().flat_map(|spec| &spec.to).enumerate() {
            if let Some(rule) = to.rules.first()
                && let Some(listener) = mesh_tcp_route::generate_for_gateway(&inputs, &policy.kri, rule, &mut all.set)
            {
                all.add(item, None, listener);
            }
        }
        all
    }

    /// Replaces the clusters that lead to a zone egress, for the external services that name this gateway in `directGateways`.
    fn call_external_services_directly(&self, set: &mut ResourceSet) -> Vec<Fault> {
        let Self { proxy, client, .. } = *self;
        let mut faults = Vec::new();
        for (name, resource) in &mut set.clusters {
            let destination = resource.destination.as_ref();
            let Some((stored, spec)) = destination.and_then(|it| proxy.view.find_direct_service(it, client.gateway))
            else {
                continue;
            };
            let cluster = external_destination(stored, spec, |name, takes| proxy.view.secret_material(name, takes))
                .map_err(|why| why.to_string())
                .and_then(|it| {
                    build_external_cluster(name, &it, client.has_ipv6_address, client.system_ca_path)
                        .map_err(|why| why.to_string())
                });
            match cluster {
                Ok(cluster) => {
                    resource.cluster = cluster;
                    resource.http_options = workload_http_options(resource.protocol);
                    set.endpoints.remove(name);
                }
                Err(why) => faults.push(Fault::new(&stored.key, FaultReason::InvalidConfiguration, why)),
            }
        }
        faults
    }

    /// The default MeshTimeout of a mesh turns this timeout off for the sake of sidecars. Any other one decides.
    fn end_idle_streams(&self, listener: &mut ListenerResource) {
        let rule =
            self.proxy.rules.get(&MESH_TIMEOUT).zip(listener.destination.as_ref()).and_then(|(rules, backend)| {
                rules.to.for_route(&self.policy.kri, backend).or_else(|| rules.to.for_destination(backend).cloned())
            });
        let mut written = rule.iter().flat_map(|rule| &rule.origin).filter(|item| !item.policy.is_default);
        if written.any(|item| !item.policy.spec.to[item.rule_index].conf["http"]["streamIdleTimeout"].is_null()) {
            return;
        }
        for route in listener.routes_mut() {
            if let Some(Action::Route(action)) = &mut route.action {
                let of_request = action.timeout.filter(|timeout| timeout.seconds >= STREAM_IDLE_TIMEOUT_S);
                action.idle_timeout = of_request.or(Some(seconds(STREAM_IDLE_TIMEOUT_S)));
            }
        }
    }
}

/// These HTTP/1.1 connections end at the application, like those of an inbound.
fn close_unused_connections(set: &mut ResourceSet) {
    for (_, cluster) in
        set.clusters.iter_mut().filter(|(name, it)| port_of_cluster(name) != *name && it.protocol == Protocol::Http)
    {
        let timeout = &mut cluster.http_options_mut().common_http_protocol_options.get_or_insert_default().idle_timeout;
        *timeout = timeout.filter(|own| *own != seconds(0)).or(Some(duration(UNUSED_CONNECTION.to_std())));
    }
}
