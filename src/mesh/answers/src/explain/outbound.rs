//! The outbound of a proxy for one port of a service: why it exists, and the rules and values of its routes.

use std::sync::Arc;

use api_types::{EffectiveValue, PolicyField, ScopeDecision};
use model::registry::{MESH_HTTP_ROUTE, MESH_SCOPE};
use model::{Kind, Kri};
use policy::ResourceRule;
use serde_json::Value;
use xds::ResourceType;
use xds::policies::mesh_http_route::HttpRules;
use xds::view::{Destination, Port};

use super::generated::{Configured, Fragment, address_of, clusters};
use super::names::ExplainError;
use super::{probes, values};
use crate::json::text;

pub(super) struct Outbound<'a> {
    pub(super) proxy: &'a Configured<'a>,
    pub(super) port: &'a Port,
    pub(super) kri: Kri,
    pub(super) scope: ScopeDecision,
    /// Its connection manager or TCP proxy; null if it has none.
    pub(super) filter: Fragment,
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
        let listener = proxy.resource(ResourceType::Listener, &kri.to_string())?;
        let merged = proxy.rules(MESH_HTTP_ROUTE).to.compute(&kri).cloned();
        let http_rules = merged.and_then(|rule| HttpRules::from_rule(&rule, &mut Vec::new()).map(|read| (rule, read)));
        let scope = scope(proxy, service, port, &listener);
        Ok(Self { proxy, port, kri, scope, filter: listener.terminal_filter(), http_rules })
    }

    pub(super) fn source_of(&self, route: &Value) -> Option<SourceRule> {
        let (merged, rules) = self.http_rules.as_ref()?;
        let index = rules.rule_of(text(&route["name"]), &xds::json::from_json(&route["match"]).ok()?)?;
        let (origin, values) = values::collect_for_http_rule(merged, &merged.conf.value()["rules"][index]);
        Some(SourceRule { origin: origin?, values })
    }

    /// The values of these kinds for a route that forwards, or without one for the whole listener.
    pub(super) fn values(
        &self,
        kinds: &[Kind],
        route: Option<&Value>,
        of_rule: &[EffectiveValue],
    ) -> Vec<EffectiveValue> {
        let action = route.map_or(&self.filter.json, |route| &route["route"]);
        let backends: Vec<_> = clusters(action).into_iter().filter_map(|(name, _)| Kri::parse(name)).collect();
        let name = route.and_then(|route| Kri::parse(text(&route["name"])));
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
        probes::filter(&mut all, &self.filter, self.port.protocol);
        if let Some(route) = route.map(|route| self.filter.route(route)) {
            probes::timeouts(&mut all, &route, of_rule);
            probes::retries(&mut all, &route, of_rule, self.port.protocol);
        }
        all
    }
}

/// The listener decides. The rest finds the words.
fn scope(proxy: &Configured<'_>, service: &Destination, port: &Port, listener: &Fragment) -> ScopeDecision {
    let address = listener.json.is_object().then(|| address_of(&listener.json));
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
        None if listener.unpatched.as_ref().is_some_and(Value::is_object) => {
            "a MeshProxyPatch removes the listener".to_owned()
        }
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
