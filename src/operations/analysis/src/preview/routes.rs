//! Describes added and removed routes and filter chains as a whole. Compared by position, they would differ in every field.

use std::collections::BTreeSet;

use api_types::FieldChange;
use model::Kri;
use serde_json::Value;
use xds::Redactor;
use xds::generators::gateway::AMBIGUOUS_SPELLING;
use xds::names::port_of_cluster;

use super::fields::{redacted, shortened_value};
use super::wording;
use crate::json::{list, text};
use crate::route_match;

/// Moves those that only one of two listeners has into `found`, each with the name of its setting.
pub(super) fn take_unpaired(pair: [&mut Value; 2], secrets: &[Redactor], found: &mut Vec<(String, FieldChange)>) {
    match pair {
        [Value::Array(old), Value::Array(new)] => {
            old.iter_mut().zip(new).for_each(|(old, new)| take_unpaired([old, new], secrets, found));
        }
        [Value::Object(old), Value::Object(new)] => {
            for (field, old) in old {
                let Some(new) = new.get_mut(field).filter(|new| **new != *old) else { continue };
                if let (Value::Array(old), Value::Array(new)) = (&mut *old, &mut *new) {
                    take_from_lists(field, [old, new], secrets, found);
                }
                take_unpaired([old, new], secrets, found);
            }
        }
        _ => {}
    }
}

fn take_from_lists(
    field: &str,
    mut lists: [&mut Vec<Value>; 2],
    secrets: &[Redactor],
    found: &mut Vec<(String, FieldChange)>,
) {
    let (setting, describe): (_, fn(&Value) -> String) = match field {
        "routes" => ("route", route),
        "virtualHosts" => ("hostname", |host| Vec::from_iter(list(&host["domains"]).iter().map(text)).join(", ")),
        "filterChains" => ("filter chain", filter_chain),
        _ => return,
    };
    // These routes follow from the `externalAuth` of others, which is shown.
    lists.iter_mut().for_each(|list| list.retain(|item| item["name"] != AMBIGUOUS_SPELLING));
    let texts = lists.each_ref().map(|list| {
        let described = ["match", "route", "directResponse", "filterChainMatch", "domains"];
        let part = |item: &Value| described.into_iter().map(|name| (name, redacted(&item[name], secrets))).collect();
        list.iter().map(|item| describe(&part(item))).collect::<Vec<_>>()
    });
    for (side, list) in lists.into_iter().enumerate() {
        let others: BTreeSet<_> = texts[1 - side].iter().collect();
        for (item, text) in std::mem::take(list).into_iter().zip(&texts[side]) {
            if others.contains(text) {
                list.push(item);
            } else {
                let [before, after] = [0, 1].map(|at| (at == side).then(|| shortened_value(text.clone())));
                found.push((setting.to_owned(), FieldChange { field: field.to_owned(), before, after }));
            }
        }
    }
}

/// Such as `/v2/* goes to orders:8080`.
fn route(route: &Value) -> String {
    let (text, action) = (route_match::describe(&route["match"]), &route["route"]);
    let backend = |name: &Value| {
        let name = name.as_str().unwrap_or_default();
        Kri::parse(port_of_cluster(name)).map_or_else(|| name.to_owned(), |kri| wording::service(&kri))
    };
    let weighted = list(&action["weightedClusters"]["clusters"])
        .iter()
        .map(|it| format!("{} (weight {})", backend(&it["name"]), it["weight"]));
    let backends: Vec<_> = weighted.chain(action.get("cluster").map(backend)).collect();
    match route["directResponse"].get("status") {
        Some(status) => format!("{text} gets status {status}"),
        None if backends.is_empty() => format!("{text} is redirected"),
        None => format!("{text} goes to {}", backends.join(", ")),
    }
}

/// Such as `for plaintext`.
fn filter_chain(chain: &Value) -> String {
    let wanted = &chain["filterChainMatch"];
    let protocol = match wanted["transportProtocol"].as_str() {
        Some("raw_buffer") => "plaintext",
        Some(_) if wanted["applicationProtocols"][0] == "kuma" => "mTLS",
        Some(_) => "TLS",
        None => "all protocols",
    };
    // A list of several addresses is compared item by item.
    let hosts = list(&wanted["serverNames"]).iter().chain(
        list(&wanted["prefixRanges"])
            .iter()
            .map(|it| &it["addressPrefix"])
            .filter(|_| wanted["prefixRanges"][1].is_null()),
    );
    let mut text = format!("for {protocol}");
    text.extend(hosts.filter_map(Value::as_str).map(|host| format!(" to {host}")));
    text.extend(wanted.get("destinationPort").map(|port| format!(" on port {port}")));
    text
}
