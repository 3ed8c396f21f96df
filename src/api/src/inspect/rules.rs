//! `_rules`: all rules of a dataplane, by policy kind.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::matches::Match;
use model::registry;
use policy::outbound::matches_hash::matches_hash;
use policy::{InboundKey, InboundRule, InboundRules, ResourceRule, ResourceRules, Rules};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;
use serde_with::skip_serializing_none;

use super::dataplane_view::DataplaneView;
use super::policy_kinds;
use super::summary::{self, PolicyItem, ResourceNames};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::json::{self, Items};

/// `GET …/dataplanes/{name}/_rules`.
pub(crate) async fn rules(call: Call) -> Answer {
    let state = call.state().await?;
    call.mesh(&state)?;
    let view = DataplaneView::find(&call, &state, "Could not retrieve Dataplane")?;
    let all: Vec<_> = policy_kinds().filter_map(|kind| view.rules(kind)).collect();
    let routes = all.iter().find(|rules| rules.kind == registry::MESH_HTTP_ROUTE);
    let matches = routes.map(|routes| http_matches(&routes.to)).unwrap_or_default();
    json::bounded_response(&AllRules {
        http_matches: Items::new(|| matches.iter().map(|(hash, matched)| HashedMatches { hash, r#match: matched })),
        resource: summary::meta(view.resource()),
        rules: Items::new(|| all.iter().filter_map(|rules| describe_kind(&view, rules))),
    })
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct AllRules<'a> {
    /// The matches of all HTTP routes.
    http_matches: Items<'a, HashedMatches<'a>>,
    /// The Dataplane.
    resource: ResourceNames<'a>,
    /// The rules of each kind of policy.
    rules: Items<'a, RulesOfKind<'a>>,
}

#[derive(Serialize, JsonSchema)]
struct HashedMatches<'a> {
    hash: &'a str,
    /// The `matches` of a rule of a MeshHTTPRoute.
    r#match: &'a Value,
}

/// Each `conf` is the merged `default` of policies of this `type`.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct RulesOfKind<'a> {
    inbound_rules: Items<'a, RulesOfInbound<'a>>,
    proxy_rule: Option<ProxyRule<'a>>,
    to_resource_rules: Items<'a, ToRule<'a>>,
    r#type: &'static str,
    warnings: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct ProxyRule<'a> {
    conf: &'a Value,
    origin: Items<'a, ResourceNames<'a>>,
}

#[derive(Serialize, JsonSchema)]
struct RulesOfInbound<'a> {
    inbound: InboundName<'a>,
    rules: Items<'a, MatchedRule<'a>>,
}

#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
struct InboundName<'a> {
    name: Option<&'a str>,
    port: u32,
    tags: (),
}

#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
struct MatchedRule<'a> {
    conf: [&'a Value; 1],
    r#match: Option<&'a Match>,
    origin: [PolicyItem<'a>; 1],
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ToRule<'a> {
    conf: [&'a Value; 1],
    origin: Items<'a, PolicyItem<'a>>,
    /// The destination.
    resource_meta: ResourceNames<'a>,
    resource_section_name: &'a str,
}

/// The rules of one kind; `None` when there are none.
fn describe_kind<'a>(view: &'a DataplaneView, rules: &'a Rules) -> Option<RulesOfKind<'a>> {
    let mut inbounds: Vec<_> = rules.inbound.iter().filter(|(_, rules)| !rules.rules.is_empty()).collect();
    inbounds.sort_by_key(|(key, _)| (key.port, &key.address));
    let mut to: Vec<_> = rules.to.iter().map(|(_, rule)| &**rule).collect();
    to.sort_by_key(|rule| (&rule.resource.key.name, &rule.section));
    if rules.proxy.is_none() && inbounds.is_empty() && to.is_empty() {
        return None;
    }
    let of_inbound = move |(key, rules): (&'a InboundKey, &'a Arc<InboundRules>)| RulesOfInbound {
        inbound: inbound(view, key),
        rules: Items::new(|| rules.rules.iter().map(inbound_rule)),
    };
    Some(RulesOfKind {
        inbound_rules: Items::new(move || inbounds.clone().into_iter().map(of_inbound)),
        proxy_rule: rules.proxy.as_ref().map(|proxy| ProxyRule {
            conf: proxy.conf.value(),
            origin: Items::new(|| proxy.origin.iter().map(|policy| summary::meta(&policy.resource))),
        }),
        to_resource_rules: Items::new(move || to.clone().into_iter().map(to_rule)),
        r#type: rules.kind.name,
        warnings: Vec::new(),
    })
}

/// An inbound by port, and by name if it has one. Listeners of zone proxies have only a port.
fn inbound<'a>(view: &'a DataplaneView, key: &InboundKey) -> InboundName<'a> {
    let networking = view.dataplane().networking.as_ref();
    let named = networking.and_then(|n| {
        n.inbound.iter().find(|inbound| inbound.port == key.port && *n.inbound_address(inbound) == *key.address)
    });
    let name = named.map(|inbound| inbound.name.as_str()).filter(|name| !name.is_empty());
    InboundName { name, port: key.port, tags: () }
}

fn inbound_rule(rule: &InboundRule) -> MatchedRule<'_> {
    MatchedRule {
        conf: [rule.conf.value()],
        r#match: rule.matched.as_ref(),
        origin: [summary::rule_origin(&rule.origin)],
    }
}

fn to_rule(rule: &ResourceRule) -> ToRule<'_> {
    ToRule {
        conf: [rule.conf.value()],
        origin: Items::new(|| rule.origin.iter().map(summary::rule_origin)),
        resource_meta: summary::meta(&rule.resource),
        resource_section_name: &rule.section,
    }
}

/// The matches of all rules of HTTP routes, by their hash.
fn http_matches(rules: &ResourceRules) -> BTreeMap<String, &Value> {
    let confs = rules.iter().filter_map(|(_, rule)| rule.conf.value()["rules"].as_array());
    confs.flatten().map(|rule| (matches_hash(&rule["matches"]), &rule["matches"])).collect()
}
