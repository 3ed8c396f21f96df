//! Chooses the filter chain and the virtual host of a generated listener, as Envoy does.

use std::collections::BTreeSet;

use model::kinds::mesh_gateway::hostname;
use serde_json::{Value, json};

use crate::explain::generated::{is_http, terminal_filter};
use crate::json::{list, text};

const SERVER_NAMES: &str = "/filterChainMatch/serverNames";
const DOMAINS: &str = "/domains";
const BAD_REQUEST: u16 = 400;

/// The names and wildcards that a listener tells apart.
pub(crate) fn list_hostnames(listener: &Value) -> BTreeSet<&str> {
    let chains = list(&listener["filterChains"]).iter();
    let hosts = chains.clone().filter_map(terminal_filter).flat_map(|it| list(&it["routeConfig"]["virtualHosts"]));
    chains.flat_map(|it| list_names(it, SERVER_NAMES)).chain(hosts.flat_map(|it| list_names(it, DOMAINS))).collect()
}

/// The TCP proxy for a server name, or its connection manager with only the virtual host for `host`. `None` if the connection is closed.
pub(crate) fn read_host(listener: &Value, server_name: &str, host: &str) -> Option<Value> {
    let mut narrowed = read_host_with_refusals(listener, server_name, host)?;
    // `steps` explains the routes that refuse malformed requests.
    if let Some(Value::Array(routes)) = narrowed.pointer_mut("/routeConfig/virtualHosts/0/routes") {
        routes.retain(|route| route["directResponse"]["status"] != BAD_REQUEST);
    }
    Some(narrowed)
}

/// The same with the routes that refuse malformed requests.
pub(super) fn read_host_with_refusals(listener: &Value, server_name: &str, host: &str) -> Option<Value> {
    let filter = terminal_filter(find_most_specific(&listener["filterChains"], SERVER_NAMES, server_name)?)?;
    let fields = filter.as_object()?.iter().filter(|(name, _)| *name != "routeConfig");
    let mut narrowed = Value::from_iter(fields.map(|(name, value)| (name.clone(), value.clone())));
    if is_http(filter) {
        let host = find_most_specific(&filter["routeConfig"]["virtualHosts"], DOMAINS, host);
        narrowed["routeConfig"] = json!({"virtualHosts": [host]});
    }
    Some(narrowed)
}

fn list_names<'a>(item: &'a Value, pointer: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let names = item.pointer(pointer).map_or(&[][..], list);
    names.iter().map(text).chain(names.is_empty().then_some(hostname::ANY))
}

fn find_most_specific<'a>(items: &'a Value, pointer: &str, name: &str) -> Option<&'a Value> {
    let named = list(items).iter().flat_map(|item| list_names(item, pointer).map(move |pattern| (pattern, item)));
    let covering = named.filter(|(pattern, _)| hostname::covers(pattern, name));
    covering.max_by_key(|(pattern, _)| hostname::rank(pattern)).map(|(_, item)| item)
}
