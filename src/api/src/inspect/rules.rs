//! `_rules`: all rules of a dataplane, by policy kind.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::registry;
use policy::outbound::matches_hash::matches_hash;
use policy::{InboundKey, InboundRule, InboundRules, ResourceRule, ResourceRules, Rules};
use serde::Serialize;
use serde_json::{Value, json};

use super::dataplane_view::DataplaneView;
use super::{policy_kinds, summary};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::json::{self, Items};

/// `GET …/dataplanes/{name}/_rules`.
pub(crate) async fn rules(call: Call) -> Answer {
    let state = call.state().await?;
    call.mesh(&state)?;
    call.may_access(registry::DATAPLANE)?;
    let view = DataplaneView::of(&call, &state, "Could not retrieve Dataplane")?;
    let all: Vec<_> = policy_kinds().filter_map(|kind| view.rules(kind)).collect();
    let routes = all.iter().find(|rules| rules.kind == registry::MESH_HTTP_ROUTE);
    let matches = routes.map(|routes| http_matches(&routes.to)).unwrap_or_default();
    json::bounded_response(&AllRules {
        http_matches: Items(|| matches.iter().map(|(hash, matched)| json!({ "hash": hash, "match": matched }))),
        resource: summary::meta(view.resource()),
        rules: Items(|| all.iter().filter_map(|rules| of_kind(&view, rules))),
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AllRules<M, R> {
    http_matches: M,
    resource: Value,
    rules: R,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RulesOfKind<I, P, T> {
    inbound_rules: I,
    #[serde(skip_serializing_if = "Option::is_none")]
    proxy_rule: Option<P>,
    to_resource_rules: T,
    r#type: &'static str,
    warnings: [(); 0],
}

#[derive(Serialize)]
struct ProxyRule<'a, O> {
    conf: &'a Value,
    origin: O,
}

#[derive(Serialize)]
struct RulesOfInbound<R> {
    inbound: Value,
    rules: R,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ToRule<'a, O> {
    conf: [&'a Value; 1],
    origin: O,
    resource_meta: Value,
    resource_section_name: &'a str,
}

/// The rules of one kind; `None` when there are none.
fn of_kind<'a>(view: &'a DataplaneView, rules: &'a Rules) -> Option<impl Serialize + 'a> {
    let mut inbounds: Vec<_> = rules.inbound.iter().filter(|(_, rules)| !rules.rules.is_empty()).collect();
    inbounds.sort_by_key(|(key, _)| (key.port, &key.address));
    let mut to: Vec<_> = rules.to.iter().map(|(_, rule)| &**rule).collect();
    to.sort_by_key(|rule| (&rule.resource.key.name, &rule.section));
    if rules.proxy.is_none() && inbounds.is_empty() && to.is_empty() {
        return None;
    }
    let of_inbound = move |(key, rules): (&'a InboundKey, &'a Arc<InboundRules>)| RulesOfInbound {
        inbound: inbound(view, key),
        rules: Items(|| rules.rules.iter().map(inbound_rule)),
    };
    Some(RulesOfKind {
        inbound_rules: Items(move || inbounds.clone().into_iter().map(of_inbound)),
        proxy_rule: rules.proxy.as_ref().map(|proxy| ProxyRule {
            conf: proxy.conf.value(),
            origin: Items(|| proxy.origin.iter().map(|policy| summary::meta(&policy.resource))),
        }),
        to_resource_rules: Items(move || to.clone().into_iter().map(to_rule)),
        r#type: rules.kind.name,
        warnings: [],
    })
}

/// An inbound by port, and by name if it has one. Listeners of zone proxies have only a port.
fn inbound(view: &DataplaneView, key: &InboundKey) -> Value {
    let networking = view.dataplane().networking.as_ref();
    let mut shown = json!({ "port": key.port, "tags": null });
    let named = networking.and_then(|n| {
        n.inbound.iter().find(|inbound| inbound.port == key.port && *n.inbound_address(inbound) == *key.address)
    });
    if let Some(inbound) = named.filter(|inbound| !inbound.name.is_empty()) {
        shown["name"] = json!(inbound.name);
    }
    shown
}

fn inbound_rule(rule: &InboundRule) -> Value {
    let mut shown = json!({ "conf": [rule.conf.value()], "origin": [summary::rule_origin(&rule.origin)] });
    if let Some(matched) = &rule.matched {
        shown["match"] = json!(matched);
    }
    shown
}

fn to_rule(rule: &ResourceRule) -> impl Serialize + '_ {
    ToRule {
        conf: [rule.conf.value()],
        origin: Items(|| rule.origin.iter().map(summary::rule_origin)),
        resource_meta: summary::meta(&rule.resource),
        resource_section_name: &rule.section,
    }
}

/// The matches of all rules of HTTP routes, by their hash.
fn http_matches(rules: &ResourceRules) -> BTreeMap<String, &Value> {
    let confs = rules.iter().filter_map(|(_, rule)| rule.conf.value()["rules"].as_array());
    confs.flatten().map(|rule| (matches_hash(&rule["matches"]), &rule["matches"])).collect()
}
