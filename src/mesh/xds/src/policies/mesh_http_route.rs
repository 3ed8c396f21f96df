//! MeshHTTPRoute: routes and changes HTTP requests.
//! Resource: Kuma `MeshHTTPRoute`. Makes the listener, clusters and endpoints of every HTTP outbound,
//! with or without routes.

pub(super) mod attempts;
mod cors;
pub(crate) mod filters;
pub(crate) mod gateway;
pub(crate) mod matches;
mod redirect_port;
pub(super) mod routes;

use std::sync::Arc;

use model::Fault;
use model::kinds::mesh_http_route::HttpRouteRule;
use model::labels::gateway_route;
use policy::outbound::matches_hash::matches_hash;
use policy::{Policy, ResourceRule};
use serde::Deserialize;

use super::destinations::{Backend, Clusters, OutboundInputs, read_conf};
use crate::envoy::route::HeaderMatcher;
use crate::generators::gateway::ROUTED_ADDRESS_HEADER;
use crate::generators::outbound::{OutboundListener, http_listener};
use crate::resource_set::ResourceSet;

/// The merged rules for one destination.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct HttpRouteConf {
    /// In order of precedence.
    #[serde(default)]
    pub rules: Vec<HttpRouteRule>,
}

/// The source of a rule in a policy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleSource {
    /// Name of the resulting Envoy routes: `<identifier of the policy>rule_<index of the item>`.
    pub route_name: String,
    /// Namespace of the policy. Backends without a namespace are looked up there.
    pub namespace: String,
    pub written_as: RuleApi,
}

impl RuleSource {
    /// For the rules in an item of `to`.
    pub fn new(policy: &Policy, item: usize) -> Self {
        Self {
            route_name: policy.kri.with_section(&format!("rule_{item}")).to_string(),
            namespace: policy.kri.namespace.to_string(),
            written_as: match gateway_route(&policy.resource.meta.labels) {
                None => RuleApi::Policy,
                Some((_, false)) => RuleApi::HttpRoute,
                Some((_, true)) => RuleApi::GrpcRoute,
            },
        }
    }
}

/// The kind of resource that the author of a rule has written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RuleApi {
    /// Kuma's policy.
    #[default]
    Policy,
    /// An HTTPRoute of the Gateway API.
    HttpRoute,
    /// A GRPCRoute of the Gateway API.
    GrpcRoute,
}

/// The rules for one outbound, each with its source.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HttpRules {
    pub conf: Arc<HttpRouteConf>,
    pub sources: Vec<RuleSource>,
}

impl HttpRules {
    /// Reads the merged rule for a destination. An invalid conf is reported and ignored.
    pub fn from_rule(rule: &ResourceRule, unapplied: &mut Vec<Fault>) -> Option<Self> {
        let conf: Arc<HttpRouteConf> = read_conf(rule, unapplied)?;
        let matches = rule.conf.value()["rules"].as_array().into_iter().flatten().map(|rule| &rule["matches"]);
        let source = |matches| {
            let origin = rule.origin_by_matches.get(&matches_hash(matches)).or(rule.origin.last());
            origin.map_or_else(RuleSource::default, |origin| RuleSource::new(&origin.policy, origin.rule_index))
        };
        Some(Self { sources: matches.map(source).collect(), conf })
    }

    /// The index of the rule that an Envoy route was generated from. Other policies may have added headers to its match.
    pub fn rule_of(&self, route_name: &str, generated: &crate::envoy::route::RouteMatch) -> Option<usize> {
        let is_same_header = |(written, own): (&HeaderMatcher, &HeaderMatcher)| {
            let is_same_name = written.name == own.name || own.name == ROUTED_ADDRESS_HEADER;
            is_same_name && written.header_match_specifier == own.header_match_specifier
        };
        let is_source = |matches::Matcher { message, .. }: &matches::Matcher| {
            message.path_specifier == generated.path_specifier
                && message.query_parameters == generated.query_parameters
                && message.headers.len() <= generated.headers.len()
                && message.headers.iter().zip(&generated.headers).all(is_same_header)
        };
        let named = self.iter().enumerate().filter(|(_, (_, source))| source.route_name == route_name);
        let all = named.flat_map(|(index, (rule, _))| rule.matches.iter().map(move |matched| (index, matched)));
        let sources = all.filter(|(_, matched)| matches::matchers(matched).iter().any(is_source));
        sources.min_by(|(_, a), (_, b)| matches::compare(a, b)).map(|(index, _)| index)
    }

    fn iter(&self) -> impl Iterator<Item = (&HttpRouteRule, &RuleSource)> {
        self.conf.rules.iter().zip(&self.sources)
    }
}

/// Generates the resources of all HTTP outbounds. `rules_of` returns the rules of an outbound.
pub fn generate(
    inputs: &OutboundInputs<'_>,
    mut rules_of: impl FnMut(&OutboundListener) -> Option<HttpRules>,
    set: &mut ResourceSet,
) {
    let mut clusters = Clusters::new(inputs.traits);
    for outbound in inputs.outbounds {
        let Some(port) = inputs.destinations.port(&outbound.destination) else { continue };
        if !port.protocol.is_http() {
            continue;
        }
        let rules = rules_of(outbound).unwrap_or_default();
        let own = Backend { name: outbound.destination.clone(), port, weight: 1, variant: None };
        let routes = routes::routes(&rules, &own, inputs.destinations, &mut clusters);
        let mut listener = http_listener(outbound, own.port.protocol, inputs.traits, routes);
        redirect_port::add_filter(&mut listener);
        cors::add_filter(&mut listener);
        set.add_listener(listener);
    }
    clusters.finish(inputs, set);
}

#[cfg(test)]
mod tests;
