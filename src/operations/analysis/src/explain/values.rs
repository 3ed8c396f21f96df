//! Traces each field of a merged conf back to the items of policies that set it.

use std::collections::BTreeMap;

use api_types::{EffectiveValue, OverriddenValue, PolicyField, ValueSource};
use model::Kind;
use model::registry::{MESH_FAULT_INJECTION, MESH_HTTP_ROUTE};
use policy::merge::{Strategy, merge, strategy};
use policy::{InboundRule, Policy, ProxyConf, ResourceRule};
use serde_json::{Value, json};

use crate::json::list;
use crate::policy_field::policy_field;

/// One of the confs that were merged.
struct Item<'a> {
    policy: &'a Policy,
    path: String,
    /// Its index, if it is an item of `to`.
    to_index: Option<usize>,
    fields: BTreeMap<String, &'a Value>,
}

impl<'a> Item<'a> {
    fn new(policy: &'a Policy, path: String, to_index: Option<usize>, conf: &'a Value) -> Self {
        Self { policy, path, to_index, fields: leaves(conf) }
    }

    fn origin(&self) -> PolicyField {
        policy_field(self.policy, &self.path)
    }

    fn sets(&self, field: &str, value: &Value) -> EffectiveValue {
        let value = EffectiveValue::built_in(self.policy.kri.kind, field, value.clone());
        EffectiveValue { source: ValueSource::Policy, policy: Some(self.origin()), ..value }
    }

    fn loses(&self, value: &Value, winner: &Self) -> OverriddenValue {
        let is_same_list =
            std::ptr::eq(self.policy, winner.policy) && self.to_index.is_some() && self.to_index == winner.to_index;
        let reason = if is_same_list {
            "of rules with the same matches, the first one wins"
        } else {
            self.policy.why_lower(winner.policy, self.to_index.zip(winner.to_index))
        };
        OverriddenValue { value: value.clone(), policy: self.origin(), reason: reason.to_owned() }
    }
}

/// The fields that a merge replaces as a whole, by their paths.
fn leaves(conf: &Value) -> BTreeMap<String, &Value> {
    let mut found = BTreeMap::new();
    for (name, value) in conf.as_object().into_iter().flatten() {
        let inner = leaves(value);
        if inner.is_empty() {
            found.insert(name.clone(), value);
        }
        found.extend(inner.into_iter().map(|(path, leaf)| (format!("{name}.{path}"), leaf)));
    }
    found
}

/// Whether the lists of all items are in effect.
fn adds_up(kind: Kind, field: &str) -> bool {
    kind.fails_closed
        || kind == MESH_FAULT_INJECTION
        || matches!(strategy(kind), Strategy::Append(path) if field.split('.').eq(path.iter().copied()))
}

/// The fields of `merged`, which is made of `items`, lowest precedence first.
fn trace(merged: &Value, items: &[Item<'_>], matches: Option<&Value>) -> Vec<EffectiveValue> {
    let mut values = Vec::new();
    for (field, value) in leaves(merged) {
        let setting: Vec<_> = items.iter().filter_map(|item| Some((item, *item.fields.get(&field)?))).collect();
        let Some(((winner, _), losers)) = setting.split_last() else { continue };
        if adds_up(winner.policy.kri.kind, &field) {
            values.extend(setting.iter().map(|(item, own)| item.sets(&field, own)));
        } else {
            let overridden = losers.iter().rev().map(|(item, own)| item.loses(own, winner)).collect();
            values.push(EffectiveValue { overridden, ..winner.sets(&field, value) });
        }
    }
    values.into_iter().map(|value| EffectiveValue { matches: matches.cloned(), ..value }).collect()
}

/// The values for the whole proxy.
pub(super) fn collect_for_proxy(conf: &ProxyConf) -> Vec<EffectiveValue> {
    let items = conf
        .origin
        .iter()
        .filter_map(|it| Some(Item::new(it, "spec.default".to_owned(), None, it.spec.default.as_ref()?)));
    trace(conf.conf.value(), &items.collect::<Vec<_>>(), None)
}

/// The values of these rules of an inbound. Rules with the same match are merged.
pub(super) fn collect_for_inbound<'a>(
    kind: Kind,
    rules: impl IntoIterator<Item = &'a InboundRule>,
) -> Vec<EffectiveValue> {
    let mut by_match = BTreeMap::<_, Vec<_>>::new();
    for rule in rules {
        by_match.entry(rule.matched.as_ref().map(|matched| json!(matched).to_string())).or_default().push(rule);
    }
    let item = |InboundRule { origin, conf, .. }: &'a InboundRule| {
        Item::new(&origin.policy, format!("spec.rules[{}]", origin.rule_index), None, conf.value())
    };
    let traced = by_match.into_values().flat_map(|rules| {
        let merged = merge(strategy(kind), rules.iter().map(|rule| rule.conf.value()));
        let matches = rules[0].matched.as_ref().map(|matched| json!([matched]));
        trace(&merged, &rules.into_iter().map(item).collect::<Vec<_>>(), matches.as_ref())
    });
    traced.collect()
}

/// The values for a destination.
pub(super) fn collect_for_destination(rule: &ResourceRule) -> Vec<EffectiveValue> {
    if rule.origin.iter().any(|item| item.policy.kri.kind == MESH_HTTP_ROUTE) {
        return list(&rule.conf.value()["rules"])
            .iter()
            .flat_map(|merged| collect_for_http_rule(rule, merged).1)
            .collect();
    }
    let confs = rule.confs();
    let items = rule.origin.iter().zip(&confs);
    let items =
        items.map(|(it, conf)| Item::new(&it.policy, format!("spec.to[{}]", it.rule_index), Some(it.rule_index), conf));
    trace(rule.conf.value(), &items.collect::<Vec<_>>(), None)
}

/// A rule in an item of a route for a gateway, and its values.
pub(super) fn collect_for_gateway_rule(
    policy: &Policy,
    item: usize,
    rule: usize,
) -> (PolicyField, Vec<EffectiveValue>) {
    let conf = &policy.spec.to[item].conf["rules"][rule]["default"];
    let item = Item::new(policy, format!("spec.to[{item}].rules[{rule}]"), Some(item), conf);
    (item.origin(), trace(conf, &[item], None))
}

/// The values that an item of a route has for all requests to its hostnames.
pub(super) fn collect_for_gateway_hostname(policy: &Policy, item: usize) -> Vec<EffectiveValue> {
    let conf = &policy.spec.to[item].conf["default"];
    trace(conf, &[Item::new(policy, format!("spec.to[{item}]"), Some(item), conf)], None)
}

/// For one of the merged rules of MeshHTTPRoutes: the rule with the highest precedence, and the values.
pub(super) fn collect_for_http_rule(all: &ResourceRule, merged: &Value) -> (Option<PolicyField>, Vec<EffectiveValue>) {
    let confs = all.confs();
    let mut items = Vec::new();
    for (origin, conf) in all.origin.iter().zip(&confs) {
        let same = list(&conf["rules"]).iter().enumerate().rev().filter(|(_, it)| it["matches"] == merged["matches"]);
        let path = |at| format!("spec.to[{}].rules[{at}]", origin.rule_index);
        items.extend(same.map(|(at, it)| Item::new(&origin.policy, path(at), Some(origin.rule_index), &it["default"])));
    }
    (items.last().map(Item::origin), trace(&merged["default"], &items, merged.get("matches")))
}
