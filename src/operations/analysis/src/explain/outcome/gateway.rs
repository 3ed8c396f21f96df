//! Where two versions of a gateway send the requests for each hostname. Pairs are in the order before and after.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use xds::view::GatewayEntry;
use xds::{ProxyConfig, ResourceType, inspect, names};

use super::routing::{Action, Routing};
use crate::explain::gateway::{GatewayUrl, Refusal, lacks_name, list_hostnames, read_host};
use crate::explain::generated::{clusters, routes};

/// The URLs with another listener or other routes, or with a cluster for which `is_changed` holds.
///
/// Requests that had no route have no shares before. So it counts as a new failure if their new route does not work.
pub(crate) fn compare_gateway(
    gateways: [Option<&GatewayEntry>; 2],
    configs: [&ProxyConfig; 2],
    is_changed: impl Fn(&str) -> bool,
) -> BTreeMap<GatewayUrl, Routing> {
    let (mut found, confs) = (BTreeMap::new(), gateways.iter().flatten().map(|it| &it.spec.conf));
    for (port, any) in BTreeMap::from_iter(confs.clone().flat_map(|conf| &conf.listeners).map(|it| (it.port, it))) {
        let read = |config: &ProxyConfig| {
            config.get(ResourceType::Listener, &names::gateway(port)).map_or(Some(Value::Null), inspect::resource_json)
        };
        let [Some(old), Some(new)] = &configs.map(read) else {
            found.insert(GatewayUrl::new(any, any.hostname()), Routing { classes: Vec::new(), is_partial: true });
            continue;
        };
        let hosts = [old, new].into_iter().flat_map(list_hostnames);
        let urls = hosts.flat_map(|host| {
            confs.clone().filter_map(move |conf| Some(GatewayUrl::new(conf.find_listener(port, host)?, host)))
        });
        for url in BTreeSet::from_iter(urls) {
            let (before, mut after) = (connect(gateways[0], old, &url), connect(gateways[1], new, &url));
            if before.is_ok() && gateways.map(|it| lacks_certificate(it, &url)) == [Some(false), Some(true)] {
                after = Err(Refusal::NoCertificate);
            }
            let actions = after.iter().flat_map(|filter| routes(filter).iter().map(|it| &it["route"]).chain([filter]));
            let has_changed_cluster = actions.flat_map(clusters).any(|(name, _)| is_changed(name));
            if has_changed_cluster || before != after {
                found.insert(url, compare_host(before.unwrap_or_default(), after));
            }
        }
    }
    found
}

/// The filter that gets the connection, or why there is none.
fn connect(gateway: Option<&GatewayEntry>, listener: &Value, url: &GatewayUrl) -> Result<Value, Refusal> {
    url.find_listener(&gateway.ok_or(Refusal::NoGateway)?.spec.conf)?;
    read_host(listener, &url.host, &url.host).ok_or(Refusal::Closed)
}

/// `None` unless the gateway terminates TLS for the URL.
fn lacks_certificate(gateway: Option<&GatewayEntry>, url: &GatewayUrl) -> Option<bool> {
    Some(lacks_name(gateway?, url.find_listener(&gateway?.spec.conf).ok()?.terminated_tls()?, &url.host))
}

fn compare_host(before: Value, after: Result<Value, Refusal>) -> Routing {
    let refusal = after.as_ref().err().copied();
    let mut routing = Routing::compare_filters([before, after.unwrap_or_default()]);
    routing.classes.retain_mut(|class| {
        let [was_served, is_served] =
            class.shares.each_ref().map(|it| !matches!(it[..], [(Action::NoListener | Action::NoRoute, _)]));
        if !was_served {
            class.shares[0].clear();
        }
        if let Some(why) = refusal {
            class.shares[1] = vec![(Action::Fail(why.to_string()), 100.0)];
        }
        was_served || is_served
    });
    routing
}
