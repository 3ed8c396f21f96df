//! Where two versions of a gateway send the requests for each hostname. Pairs are in the order before and after.

use std::collections::{BTreeMap, BTreeSet};

use xds::view::GatewayEntry;
use xds::{ProxyConfig, names};

use super::routing::{Action, Routing};
use crate::envoy_config::{TerminalFilter, list_route_clusters, read_resource};
use crate::explain::gateway::{GatewayUrl, ListenerHosts, Refusal, lacks_name};

/// The URLs with another listener or other routes, or with a cluster for which `is_changed` holds.
///
/// Requests that had no route have no shares before. So it counts as a new failure if their new route does not work.
pub(crate) fn compare_gateway(
    gateways: [Option<&GatewayEntry>; 2],
    configs: [&ProxyConfig; 2],
    is_changed: impl Fn(&str) -> bool,
) -> BTreeMap<GatewayUrl, Routing> {
    let mut found = BTreeMap::new();
    let confs = gateways.iter().flatten().map(|it| &it.spec.conf);
    for (port, any) in BTreeMap::from_iter(confs.clone().flat_map(|conf| &conf.listeners).map(|it| (it.port, it))) {
        let read = |config: &ProxyConfig| {
            read_resource(config, &names::gateway(port)).map(|it| ListenerHosts::new(&it.unwrap_or_default()))
        };
        let [Ok(old), Ok(new)] = &configs.map(read) else {
            found.insert(GatewayUrl::new(any, any.hostname()), Routing { classes: Vec::new(), is_partial: true });
            continue;
        };
        let hosts = [old, new].into_iter().flat_map(ListenerHosts::list_hostnames);
        let urls = hosts.flat_map(|host| {
            confs.clone().filter_map(move |conf| Some(GatewayUrl::new(conf.find_listener(port, host)?, host)))
        });
        for url in BTreeSet::from_iter(urls) {
            let before = connect(gateways[0], old, &url);
            let mut after = connect(gateways[1], new, &url);
            if before.is_ok() && gateways.map(|it| lacks_certificate(it, &url)) == [Some(false), Some(true)] {
                after = Err(Refusal::NoCertificate);
            }
            let has_changed_cluster = after.as_ref().is_ok_and(|filter| {
                filter
                    .routes()
                    .iter()
                    .flat_map(list_route_clusters)
                    .chain(filter.tcp_clusters())
                    .any(|(name, _)| is_changed(name))
            });
            if has_changed_cluster || before != after {
                found.insert(url, compare_host(before.ok(), after));
            }
        }
    }
    found
}

/// The filter that gets the connection, or why there is none.
fn connect(gateway: Option<&GatewayEntry>, hosts: &ListenerHosts, url: &GatewayUrl) -> Result<TerminalFilter, Refusal> {
    url.find_listener(&gateway.ok_or(Refusal::NoGateway)?.spec.conf)?;
    hosts.read_host(&url.host, &url.host).ok_or(Refusal::Closed)
}

/// `None` unless the gateway terminates TLS for the URL.
fn lacks_certificate(gateway: Option<&GatewayEntry>, url: &GatewayUrl) -> Option<bool> {
    Some(lacks_name(gateway?, url.find_listener(&gateway?.spec.conf).ok()?.terminated_tls()?, &url.host))
}

fn compare_host(before: Option<TerminalFilter>, after: Result<TerminalFilter, Refusal>) -> Routing {
    let refusal = after.as_ref().err().copied();
    let mut routing = Routing::compare_filters([before, after.ok()]);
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
