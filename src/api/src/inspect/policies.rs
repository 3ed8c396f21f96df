//! The effective policies of a proxy, an inbound, an outbound, or a route of an outbound.

use std::sync::Arc;

use model::{Kind, Kri, registry};
use policy::outbound::matches_hash::matches_hash;
use policy::{InboundKey, InboundRule, ResourceRule, ResourceRules};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use store::State;

use super::dataplane_view::DataplaneView;
use super::policy_kinds;
use super::summary::{self, PolicyOrigin};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json::{self, Items};

#[derive(Serialize, JsonSchema)]
pub(super) struct MergedPolicies {
    policies: Vec<MergedPolicy>,
}

#[derive(Serialize, JsonSchema)]
struct MergedPolicy {
    /// The merged `default` of the policies. For an outbound or a route, it is in a list of one item.
    conf: Value,
    kind: &'static str,
    origins: Vec<PolicyOrigin>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct InboundPolicies<'a> {
    policies: Vec<InboundPolicy<'a>>,
}

#[derive(Serialize, JsonSchema)]
struct InboundPolicy<'a> {
    kind: &'static str,
    origins: Vec<PolicyOrigin>,
    rules: Items<'a, InboundConf>,
}

#[derive(Serialize, JsonSchema)]
struct InboundConf {
    /// The `default` of the rule.
    conf: Value,
    /// The policy that has the rule.
    kri: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct OutboundRoutes {
    routes: Vec<RoutesOfKind>,
}

#[derive(Serialize, JsonSchema)]
struct RoutesOfKind {
    kind: &'static str,
    origins: Vec<PolicyOrigin>,
    rules: Vec<RouteConf>,
}

#[derive(Serialize, JsonSchema)]
struct RouteConf {
    /// The `default` of the rule.
    conf: Value,
    /// The policy that has the rule; empty for TCP.
    kri: String,
    /// The `matches` of the rule; null for TCP.
    matches: Value,
}

/// The dataplane in the path, after the checks that all these endpoints share.
fn view(call: &Call, state: &State) -> Result<DataplaneView, Problem> {
    call.mesh(state)?;
    DataplaneView::find(call, state, "Could not retrieve Dataplane")
}

fn kri(call: &Call, param: &str) -> Result<Kri, Problem> {
    call.param(param).parse().map_err(Problem::bad_request)
}

fn policies(policies: Vec<MergedPolicy>) -> Answer {
    Ok(json::response(&MergedPolicies { policies }))
}

/// `…/_policies`: configuration for the whole proxy.
pub(crate) async fn list_for_proxy(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let confs = policy_kinds().filter_map(|kind| {
        let proxy = view.rules(kind)?.proxy?;
        let origins: Vec<_> = proxy.origin.iter().map(|policy| summary::policy_origin(policy)).collect();
        Some(MergedPolicy { conf: proxy.conf.value().clone(), kind: kind.name, origins })
    });
    policies(confs.collect())
}

/// `…/_inbounds/{inbound}/_policies`: rules for incoming traffic.
pub(crate) async fn list_for_inbound(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let inbound = kri(&call, "inbound")?;
    let key = find_inbound(&view, &inbound.section).ok_or_else(|| Problem::not_found("Could not retrieve inbound"))?;
    let of_kind = |kind| Some((kind, Arc::clone(view.rules(kind)?.inbound.get(&key)?)));
    let all: Vec<_> = policy_kinds().filter_map(of_kind).filter(|(_, rules)| !rules.rules.is_empty()).collect();
    let show =
        |rule: &InboundRule| InboundConf { conf: rule.conf.value().clone(), kri: rule.origin.policy.kri.to_string() };
    let shown = all.iter().map(|(kind, rules)| InboundPolicy {
        kind: kind.name,
        origins: summary::policy_origins(rules.rules.iter().map(|rule| &rule.origin)),
        rules: Items::new(move || rules.rules.iter().map(show)),
    });
    json::bounded_response(&InboundPolicies { policies: shown.collect() })
}

/// The inbound or listener with this section name, otherwise the one with this port.
fn find_inbound(view: &DataplaneView, section: &str) -> Option<InboundKey> {
    let inbounds = || view.subject().inbounds();
    let named = inbounds().find(|(_, name)| *name == section);
    let found = named.or_else(|| inbounds().find(|(key, _)| key.port.to_string() == section));
    found.map(|(key, _)| key.clone())
}

/// `…/_outbounds/{outbound}/_policies`: configuration for outgoing traffic, including routes.
pub(crate) async fn list_for_outbound(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let outbound = kri(&call, "outbound")?;
    policies(confs(&view, policy_kinds(), |rules| rules.for_destination(&outbound).cloned()))
}

/// `…/_outbounds/{outbound}/_routes/{route}/_policies`: configuration for one route. What is not set for the
/// route comes from the outbound.
pub(crate) async fn list_for_route(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let outbound = kri(&call, "outbound")?;
    let route = kri(&call, "route")?;
    let kinds = policy_kinds().filter(|kind| !registry::ROUTES.contains(kind));
    policies(confs(&view, kinds, |rules| {
        rules.for_route(&route, &outbound).or_else(|| rules.for_destination(&outbound).cloned())
    }))
}

/// The configuration of the rules that `find` selects.
fn confs(
    view: &DataplaneView,
    kinds: impl Iterator<Item = Kind>,
    find: impl Fn(&ResourceRules) -> Option<Arc<ResourceRule>>,
) -> Vec<MergedPolicy> {
    let confs = kinds.filter_map(|kind| {
        let rule = find(&view.rules(kind)?.to)?;
        let origins = summary::policy_origins(rule.origin.iter());
        Some(MergedPolicy { conf: vec![rule.conf.value().clone()].into(), kind: kind.name, origins })
    });
    confs.collect()
}

/// `…/_outbounds/{outbound}/_routes`: the routes of an outbound.
pub(crate) async fn routes(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let outbound = kri(&call, "outbound")?;
    let routes = registry::ROUTES.into_iter().filter_map(|kind| {
        let of_kind = view.rules(kind)?;
        let rule = of_kind.to.compute(&outbound)?;
        // A TCP route has one configuration, without matches, and does not name its policy.
        let rules = match rule.conf.value()["rules"].as_array() {
            Some(items) => items.iter().map(|item| route_rule(rule, item)).collect(),
            None => {
                vec![RouteConf { conf: rule.conf.value()["default"].clone(), kri: String::new(), matches: Value::Null }]
            }
        };
        Some(RoutesOfKind { kind: kind.name, origins: summary::policy_origins(rule.origin.iter()), rules })
    });
    Ok(json::response(&OutboundRoutes { routes: routes.collect() }))
}

/// One rule of an HTTP route.
fn route_rule(rule: &ResourceRule, item: &Value) -> RouteConf {
    let matches = &item["matches"];
    let origin = rule.origin_by_matches.get(&matches_hash(matches));
    let kri = origin.map(|origin| origin.policy.kri.to_string()).unwrap_or_default();
    RouteConf { conf: item["default"].clone(), kri, matches: matches.clone() }
}
