//! The filters, loggers and tracer that policies add to a listener of a gateway.

use std::collections::HashMap;
use std::slice::from_ref;

use envoy_types::pb::envoy::extensions::common::matching::v3::ExtensionWithMatcher;
use model::Kri;
use model::kinds::mesh_gateway::GatewayListener;

use crate::envoy::accesslog::AccessLog;
use crate::envoy::hcm::http_connection_manager::Tracing;
use crate::envoy::hcm::{HttpConnectionManager, HttpFilter, http_filter::ConfigType};
use crate::envoy::{Any, unpack};
use crate::generators::gateway::{GatewayFilters, as_inbound};
use crate::generators::inbound::{self, InboundTraits};
use crate::generators::outbound::{OutboundListener, http_listener};
use crate::policies::{self, Part, ProxyTraits, UnappliedPolicies};
use crate::protocol::Protocol;
use crate::proxy_builder::context::ProxyContext;
use crate::resource_set::{FilterStage, ListenerResource, NetworkFilter, ResourceSet, route_config_mut, routes_mut};

/// The effects of inbound rules and MeshTrace.
#[derive(Default)]
pub(super) struct ListenerRules {
    /// They precede the connection manager or the TCP proxy.
    pub(super) network_filters: Vec<NetworkFilter>,
    /// For each virtual host, by the name of an HTTP filter.
    pub(super) filter_configs: HashMap<String, Any>,
    /// The checks of tokens and the authorization services.
    pub(super) filters: GatewayFilters,
    /// Whether a policy closes this TCP listener.
    pub(super) is_closed: bool,
    pub(super) loggers: Vec<AccessLog>,
    pub(super) tracing: Option<Tracing>,
}

impl ListenerRules {
    /// Applies the policies of a proxy to a listener. `index` is the position of the listener in its MeshGateway.
    pub(super) fn apply(
        proxy: &ProxyContext<'_>,
        index: usize,
        listener: &GatewayListener,
        unapplied: &mut UnappliedPolicies,
    ) -> Self {
        let inbounds = &[as_inbound(listener)];
        let traits = InboundTraits { labels: proxy.labels(), transparent: false, internal: proxy.internal() };
        let mut set = ResourceSet::new();
        set.add_listener(inbound::listener(&inbounds[0], &traits));
        let authorization_checks = proxy.authorization_checks.get(index).map(from_ref).unwrap_or_default();
        // Without an identity, the inbound gets neither the mTLS nor the permissions of the mesh.
        let proxy_traits = ProxyTraits { inbounds, authorization_checks, identity: None, ..proxy.traits() };
        policies::apply(Part::Inbounds, &proxy.rules, &proxy_traits, &mut set, unapplied);
        let filters =
            Vec::from_iter(set.listeners.into_values().flat_map(|it| it.chains).flat_map(|chain| chain.filters));
        let mut rules = Self { is_closed: filters.is_empty(), ..Self::default() };
        for filter in filters {
            match filter {
                NetworkFilter::Hcm(hcm) => rules.take_http(*hcm),
                NetworkFilter::TcpProxy(proxy) => rules.loggers = proxy.access_log,
                NetworkFilter::Other(_) => rules.network_filters.push(filter),
            }
        }
        rules
    }

    fn take_http(&mut self, mut hcm: HttpConnectionManager) {
        // Routes for particular workloads come first, and match no client of a gateway.
        self.filter_configs
            .extend(routes_mut(&mut hcm).last().into_iter().flat_map(|it| it.typed_per_filter_config.drain()));
        self.filter_configs
            .extend(route_config_mut(&mut hcm).into_iter().flat_map(|it| it.typed_per_filter_config.drain()));
        self.filters.checks.extend(hcm.http_filters.into_iter().filter_map(take_check));
        (self.loggers, self.tracing) = (hcm.access_log, hcm.tracing);
    }
}

/// The loggers for the HTTP calls to all destinations.
pub(super) fn list_outbound_loggers(proxy: &ProxyContext<'_>, unapplied: &mut UnappliedPolicies) -> Vec<AccessLog> {
    let mut set = ResourceSet::new();
    let to_mesh = OutboundListener::new("", 0, Kri::mesh(proxy.view.mesh()));
    set.add_listener(http_listener(&to_mesh, Protocol::Http, &proxy.outbound_traits, Vec::new()));
    policies::apply(Part::Outbound, &proxy.rules, &proxy.traits(), &mut set, unapplied);
    set.listeners.values_mut().flat_map(ListenerResource::hcms_mut).flat_map(|hcm| hcm.access_log.drain(..)).collect()
}

/// `None` for the filters that each gateway has, and for those that apply to particular workloads.
fn take_check(filter: HttpFilter) -> Option<Any> {
    let is_constant = matches!(FilterStage::from_filter(&filter), Some(FilterStage::RateLimit | FilterStage::Router));
    let ConfigType::TypedConfig(config) = filter.config_type.filter(|_| !is_constant)? else { return None };
    let Some(wrapper) = unpack::<ExtensionWithMatcher>(&config) else { return Some(config) };
    wrapper.extension_config.filter(|_| wrapper.xds_matcher.is_none_or(|it| it.matcher_type.is_none()))?.typed_config
}
