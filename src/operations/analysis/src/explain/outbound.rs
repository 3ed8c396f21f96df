//! The outbound of a proxy for one port of a service: why it exists, and the rules and values of its routes.

use std::sync::Arc;

use api_types::{EffectiveValue, PolicyField, ScopeDecision};
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::registry::{MESH_HTTP_ROUTE, MESH_SCOPE};
use model::{Kind, Kri};
use policy::ResourceRule;
use xds::Protocol;
use xds::envoy::listener::Listener;
use xds::envoy::route::Route;
use xds::names::port_of_cluster;
use xds::policies::mesh_http_route::{HttpRouteConf, HttpRules, RuleSource};
use xds::view::{Destination, Port};

use super::generated::{Configured, Fragment, format_address};
use super::names::ExplainError;
use super::{probes, values};
use crate::envoy_config::{TerminalFilter, list_route_clusters};
use crate::json::text;

pub(super) struct Outbound<'a> {
    pub(super) proxy: &'a Configured<'a>,
    protocol: Protocol,
    pub(super) kri: Kri,
    pub(super) scope: ScopeDecision,
    /// The listener's connection manager or TCP proxy.
    pub(super) filter: Fragment<TerminalFilter>,
    http_rules: Option<(Arc<ResourceRule>, HttpRules)>,
}

/// The rule of a MeshHTTPRoute that a route was generated from.
pub(super) struct SourceRule {
    pub(super) origin: PolicyField,
    pub(super) values: Vec<EffectiveValue>,
}

impl<'a> Outbound<'a> {
    pub(super) fn new(proxy: &'a Configured<'a>, service: &Destination, port: &'a Port) -> Result<Self, ExplainError> {
        let kri = service.port_kri(port);
        let listener = proxy.resource::<Listener>(&kri.to_string())?;
        let merged = proxy.rules(MESH_HTTP_ROUTE).to.compute(&kri).cloned();
        let http_rules = merged.and_then(|rule| HttpRules::from_rule(&rule, &mut Vec::new()).map(|read| (rule, read)));
        let scope = if proxy.entry.gateway.is_some() {
            find_gateway_scope(proxy, &kri)
        } else {
            scope(proxy, service, port, &listener)
        };
        Ok(Self {
            proxy,
            protocol: port.protocol,
            kri,
            scope,
            filter: listener.narrow(TerminalFilter::from_listener),
            http_rules,
        })
    }

    /// A route or TCP proxy of a gateway has the policies of its first backend.
    pub(super) fn for_gateway(
        proxy: &'a Configured<'a>,
        filter: &Fragment<TerminalFilter>,
        clusters: &[(&str, f64)],
    ) -> Self {
        let first = clusters.first().and_then(|(name, _)| Kri::parse(port_of_cluster(name)));
        let kri = first.unwrap_or_else(|| Kri::mesh(proxy.view().mesh()));
        let protocol = proxy
            .view()
            .destination(&kri)
            .and_then(|it| it.port(&kri.section))
            .map_or(Protocol::Http, |it| it.protocol);
        Self { proxy, protocol, scope: find_gateway_scope(proxy, &kri), kri, filter: filter.clone(), http_rules: None }
    }

    /// The routes of a gateway are not merged.
    fn find_gateway_rule(&self, route: &Route) -> Option<SourceRule> {
        let name = route.name.as_str();
        let routes = self.proxy.rules(MESH_HTTP_ROUTE).policies;
        let mut items = routes.iter().flat_map(|policy| (0..policy.spec.to.len()).map(move |item| (policy, item)));
        let (policy, item) = items.find(|(policy, item)| RuleSource::new(policy, *item).route_name == name)?;
        let rules = policy.resource.spec::<MeshHttpRoute>()?.to.get(item)?.rules.clone();
        let rules = HttpRules {
            sources: vec![RuleSource::new(policy, item); rules.len()],
            conf: Arc::new(HttpRouteConf { rules }),
        };
        let index = rules.rule_of(name, route.r#match.as_ref()?)?;
        let (origin, values) = values::collect_for_gateway_rule(policy, item, index);
        Some(SourceRule { origin, values })
    }

    pub(super) fn source_of(&self, route: &Route) -> Option<SourceRule> {
        if self.proxy.entry.gateway.is_some() {
            return self.find_gateway_rule(route);
        }
        let (merged, rules) = self.http_rules.as_ref()?;
        let index = rules.rule_of(&route.name, route.r#match.as_ref()?)?;
        let (origin, values) = values::collect_for_http_rule(merged, &merged.conf.value()["rules"][index]);
        Some(SourceRule { origin: origin?, values })
    }

    /// The values of these kinds for a route that forwards, or without one for the whole listener.
    pub(super) fn values(
        &self,
        kinds: &[Kind],
        route: Option<&Route>,
        of_rule: &[EffectiveValue],
    ) -> Vec<EffectiveValue> {
        let clusters = route.map_or_else(|| self.filter.tcp_clusters(), list_route_clusters);
        let backends: Vec<_> = clusters.into_iter().filter_map(|(name, _)| Kri::parse(port_of_cluster(name))).collect();
        let name = route.and_then(|route| Kri::parse(&route.name));
        let mut all = Vec::new();
        for kind in kinds {
            let to = self.proxy.rules(*kind).to;
            let named = name.as_ref().and_then(|name| to.for_route(name, &self.kri));
            let own = to.for_backends(named, &self.kri, backends.iter());
            all.extend(
                own.as_ref()
                    .or_else(|| to.for_destination(&self.kri))
                    .into_iter()
                    .flat_map(|it| values::collect_for_destination(it)),
            );
        }
        // Without a URL, the filter of a gateway is unknown.
        if self.filter.actual.is_some() {
            probes::filter(&mut all, &self.filter, self.protocol);
        }
        if let Some(route) = route.map(|route| self.filter.find_route(route)) {
            probes::timeouts(&mut all, &route, of_rule);
            probes::retries(&mut all, &route, of_rule, self.protocol);
        }
        all
    }
}

fn find_gateway_scope(proxy: &Configured<'_>, port: &Kri) -> ScopeDecision {
    let address = proxy.find_gateway_cluster(port).map(|_| proxy.entry.spec.address().to_owned());
    let message = if address.is_some() {
        "in scope, by a route of the gateway"
    } else {
        "out of scope: add a route with this backend to the gateway"
    };
    ScopeDecision { address, message: message.to_owned(), policy: None }
}

/// The listener decides. The rest finds the words.
fn scope(proxy: &Configured<'_>, service: &Destination, port: &Port, listener: &Fragment<Listener>) -> ScopeDecision {
    let address = listener.actual.as_ref().map(|it| format_address(it.address.as_ref()));
    let spec = &proxy.entry.spec;
    let redirection = spec.networking.as_ref().and_then(|it| it.transparent_proxying.as_ref());
    let of_scopes = proxy.rules(MESH_SCOPE).proxy.map(|conf| values::collect_for_proxy(&conf)).unwrap_or_default();
    let mut policy = None;
    let (source, remedy) = if !spec.outbounds().is_empty() {
        ("networking.outbound of the Dataplane".to_owned(), "add an outbound for the service")
    } else if redirection.is_some_and(|it| it.reachable_backends.is_some()) {
        ("reachableBackends of the Dataplane".to_owned(), "add the service to them")
    } else if let Some(last) = of_scopes.last() {
        let mode = of_scopes.iter().find(|it| it.field == "mode" && it.value != "Matched");
        policy.clone_from(&mode.unwrap_or(last).policy);
        let mode = mode.map_or("Matched", |it| text(&it.value));
        let remedy = if mode == "Permitted" {
            "allow the caller in a MeshTrafficPermission"
        } else {
            "add the service to its refs"
        };
        (format!("MeshScope {} with mode {mode}", policy.as_ref().map_or("", |it| &it.name)), remedy)
    } else {
        ("the setting defaults.restrictOutbound".to_owned(), "select the proxy with a MeshScope")
    };
    let is_listed = || {
        let reachable = proxy.view().reachable_ports(proxy.entry);
        spec.outbounds().is_empty() && reachable.iter().any(|(it, own)| it.key == service.key && *own == port)
    };
    let message = match &address {
        Some(address) => format!("in scope at {address}, by {source}"),
        None if listener.exists_unpatched() == Some(true) => "a MeshProxyPatch removes the listener".to_owned(),
        None if !proxy.uses_scope() && spec.outbounds().is_empty() => {
            policy = None;
            "out of scope: the proxy is not transparent, so add the service to networking.outbound of the Dataplane"
                .to_owned()
        }
        None if !is_listed() => format!("out of scope by {source}: {remedy}"),
        None => "out of scope: the service has no address of its own yet; see kumactl check".to_owned(),
    };
    ScopeDecision { address, message, policy }
}
