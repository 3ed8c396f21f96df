//! The items of one rule can have several authors: the operator, the owner of the service, and that of the client.
//! Merging them must give the owner of the service no more than his policies have alone.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model::labels::NAMESPACE;
use model::registry;
use serde_json::Value;

use crate::policy::{Policy, PolicyOrigin, RuleOrigin};

/// The confs of the items as they are merged, lowest precedence first.
pub(super) fn confs(items: &[RuleOrigin]) -> Vec<Cow<'_, Value>> {
    let mut confs: Vec<_> = items.iter().map(|item| Cow::Borrowed(conf_of(item))).collect();
    let has_one_author = items.windows(2).all(|pair| pair[0].policy.author() == pair[1].policy.author());
    if has_one_author || !items.iter().any(|item| item.policy.is_of_producer()) {
        return confs;
    }
    let kind = items[0].policy.kri.kind;
    if kind == registry::MESH_ACCESS_LOG {
        keep_logs(items, &mut confs);
    } else if kind == registry::MESH_HTTP_ROUTE || kind == registry::MESH_TCP_ROUTE {
        separate_routes(items, &mut confs);
    }
    confs
}

fn conf_of(item: &RuleOrigin) -> &Value {
    &item.policy.spec.to[item.rule_index].conf
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A producer adds his backends to those of others. He cannot hide calls to his service from their logs.
fn keep_logs(items: &[RuleOrigin], confs: &mut [Cow<'_, Value>]) {
    let mut of_others: &[Value] = &[];
    for (item, conf) in items.iter().zip(confs) {
        let Some(backends) = conf_of(item)["backends"].as_array() else { continue };
        if item.policy.is_of_producer() {
            let added = backends.iter().filter(|backend| !of_others.contains(backend));
            conf.to_mut()["backends"] = of_others.iter().chain(added).cloned().collect();
        } else {
            of_others = backends;
        }
    }
}

/// The rules of a producer change no request that others lead elsewhere.
fn separate_routes(items: &[RuleOrigin], confs: &mut [Cow<'_, Value>]) {
    // By the matches of a rule: the backends that count, and whose they are.
    let mut routed = BTreeMap::new();
    for item in items {
        for rule in list(&conf_of(item)["rules"]).iter().rev() {
            if let Some(backends) = rule["default"]["backendRefs"].as_array() {
                routed.insert(rule["matches"].to_string(), (item.policy.author(), backends));
            }
        }
    }
    for (RuleOrigin { policy, .. }, conf) in items.iter().zip(confs) {
        let Some((_, namespace)) = policy.producer() else { continue };
        for rule in conf.to_mut().get_mut("rules").and_then(Value::as_array_mut).into_iter().flatten() {
            let leads_elsewhere = routed.get(&rule["matches"].to_string()).is_some_and(|(author, backends)| {
                *author != policy.author() && !backends.iter().all(|backend| is_own(policy, namespace, backend))
            });
            if leads_elsewhere && let Some(Value::Object(default)) = rule.get_mut("default") {
                default.clear();
            }
        }
    }
}

/// Whether a backend that somebody else has named is a service of this producer. One of another zone can call his
/// namespace as he likes.
fn is_own(producer: &Policy, namespace: &str, backend: &Value) -> bool {
    producer.origin != PolicyOrigin::Global
        && backend["kind"] == "MeshService"
        && backend["labels"][NAMESPACE] == namespace
}
