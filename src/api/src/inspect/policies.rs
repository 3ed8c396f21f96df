//! The effective policies of a proxy, an inbound, an outbound, or a route of an outbound.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Kind, Kri, registry};
use policy::outbound::matches_hash::matches_hash;
use policy::{InboundKey, InboundRule, ResourceRule, ResourceRules};
use serde::Serialize;
use serde_json::{Value, json};
use store::State;

use super::dataplane_view::DataplaneView;
use super::{policy_kinds, summary};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json::{self, Items};

/// Policies that route requests.
const ROUTES: [Kind; 2] = [registry::MESH_HTTP_ROUTE, registry::MESH_TCP_ROUTE];

/// The dataplane in the path, after the checks that all these endpoints share.
fn view(call: &Call, state: &State) -> Result<DataplaneView, Problem> {
    call.mesh(state)?;
    call.may_access(registry::DATAPLANE)?;
    DataplaneView::of(call, state, "Could not retrieve Dataplane")
}

fn kri(call: &Call, param: &str) -> Result<Kri, Problem> {
    call.param(param).parse().map_err(Problem::bad_request)
}

fn policies(policies: Vec<Value>) -> Answer {
    Ok(json::response(&json!({ "policies": policies })))
}

/// `…/_policies`: configuration for the whole proxy.
pub(crate) async fn of_proxy(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let confs = policy_kinds().filter_map(|kind| {
        let proxy = view.rules(kind)?.proxy?;
        let origins: Vec<_> = proxy.origin.iter().map(|policy| summary::policy_origin(policy)).collect();
        Some(json!({ "kind": kind.name, "conf": proxy.conf.value(), "origins": origins }))
    });
    policies(confs.collect())
}

/// `…/_inbounds/{inbound}/_policies`: rules for incoming traffic.
pub(crate) async fn of_inbound(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let inbound = kri(&call, "inbound")?;
    let key = find_inbound(&view, &inbound.section).ok_or_else(|| Problem::not_found("Could not retrieve inbound"))?;
    let of_kind = |kind| Some((kind, Arc::clone(view.rules(kind)?.inbound.get(&key)?)));
    let all: Vec<_> = policy_kinds().filter_map(of_kind).filter(|(_, rules)| !rules.rules.is_empty()).collect();
    let show = |rule: &InboundRule| json!({ "conf": rule.conf.value(), "kri": rule.origin.policy.kri.to_string() });
    let shown = all.iter().map(|(kind, rules)| InboundPolicy {
        kind: kind.name,
        origins: summary::policy_origins(rules.rules.iter().map(|rule| &rule.origin)),
        rules: Items(move || rules.rules.iter().map(show)),
    });
    json::bounded_response(&BTreeMap::from([("policies", shown.collect::<Vec<_>>())]))
}

#[derive(Serialize)]
struct InboundPolicy<R> {
    kind: &'static str,
    origins: Vec<Value>,
    rules: R,
}

/// The inbound or listener with this section name, otherwise the one with this port.
fn find_inbound(view: &DataplaneView, section: &str) -> Option<InboundKey> {
    let inbounds = || view.subject().inbounds();
    let named = inbounds().find(|(_, name)| *name == section);
    let found = named.or_else(|| inbounds().find(|(key, _)| key.port.to_string() == section));
    found.map(|(key, _)| key.clone())
}

/// `…/_outbounds/{outbound}/_policies`: configuration for outgoing traffic, including routes.
pub(crate) async fn of_outbound(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let outbound = kri(&call, "outbound")?;
    policies(confs(&view, policy_kinds(), |rules| rules.for_destination(&outbound).cloned()))
}

/// `…/_outbounds/{outbound}/_routes/{route}/_policies`: configuration for one route. What is not set for the
/// route comes from the outbound.
pub(crate) async fn of_route(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let (outbound, route) = (kri(&call, "outbound")?, kri(&call, "route")?);
    let kinds = policy_kinds().filter(|kind| !ROUTES.contains(kind));
    policies(confs(&view, kinds, |rules| {
        rules.for_route(&route, &outbound).or_else(|| rules.for_destination(&outbound).cloned())
    }))
}

/// The configuration of the rules that `find` selects.
fn confs(
    view: &DataplaneView,
    kinds: impl Iterator<Item = Kind>,
    find: impl Fn(&ResourceRules) -> Option<Arc<ResourceRule>>,
) -> Vec<Value> {
    let confs = kinds.filter_map(|kind| {
        let rule = find(&view.rules(kind)?.to)?;
        let origins = summary::policy_origins(rule.origin.iter());
        Some(json!({ "kind": kind.name, "conf": [rule.conf.value()], "origins": origins }))
    });
    confs.collect()
}

/// `…/_outbounds/{outbound}/_routes`: the routes of an outbound.
pub(crate) async fn routes(call: Call) -> Answer {
    let state = call.state().await?;
    let view = view(&call, &state)?;
    let outbound = kri(&call, "outbound")?;
    let routes = ROUTES.into_iter().filter_map(|kind| {
        let of_kind = view.rules(kind)?;
        let rule = of_kind.to.compute(&outbound)?;
        // A TCP route has one configuration, without matches, and does not name its policy.
        let rules = match rule.conf.value()["rules"].as_array() {
            Some(items) => items.iter().map(|item| route_rule(rule, item)).collect(),
            None => vec![json!({ "conf": rule.conf.value()["default"], "kri": "", "matches": null })],
        };
        Some(json!({ "kind": kind.name, "origins": summary::policy_origins(rule.origin.iter()), "rules": rules }))
    });
    Ok(json::response(&json!({ "routes": routes.collect::<Vec<_>>() })))
}

/// One rule of an HTTP route.
fn route_rule(rule: &ResourceRule, item: &Value) -> Value {
    let matches = &item["matches"];
    let origin = rule.origin_by_matches.get(&matches_hash(matches));
    let kri = origin.map(|origin| origin.policy.kri.to_string()).unwrap_or_default();
    json!({ "conf": item["default"], "kri": kri, "matches": matches })
}
