//! MeshRetry: retries of failed requests and connections.
//! Resource: Kuma `MeshRetry`. Touches: RouteAction.retry_policy, TcpProxy.max_connect_attempts.

mod retry_policy;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::mesh_retry::RetryConf;
use model::{Kri, registry};

use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::UInt32Value;
use crate::envoy::route::{Route, route::Action, route_action::ClusterSpecifier};
use crate::protocol::Protocol;

pub(super) const POLICY: PolicyPlugin =
    PolicyPlugin { kind: registry::MESH_RETRY, edits: &[(Part::Outbound, &[Reads::DestinationRules])], edit };

fn edit(edit: &mut Edit<'_>) {
    let clusters = edit.set.destination_clusters_mut();
    let backends: BTreeMap<_, _> = clusters.map(|(backend, cluster)| (cluster.name().to_owned(), backend)).collect();
    for (destination, listener) in edit.set.outbound_listeners_mut() {
        let is_of_others = |cluster: &str| {
            backends
                .get(cluster)
                .is_some_and(|to| (&to.zone, &to.namespace) != (&destination.zone, &destination.namespace))
        };
        let protocol = listener.protocol;
        let of_service = edit.faults.to::<RetryConf>(edit.rules.to.for_destination(&destination));
        if let Some(attempts) = of_service.as_ref().and_then(|conf| conf.tcp.as_ref()?.max_connect_attempt) {
            for proxy in listener.tcp_proxies_mut() {
                proxy.max_connect_attempts = Some(UInt32Value { value: attempts });
            }
        }
        for host in listener.route_configs_mut().flat_map(|config| &mut config.virtual_hosts) {
            let mut routes = Vec::with_capacity(host.routes.len() * 2);
            for route in host.routes.drain(..) {
                let own = route.name.parse::<Kri>().ok().and_then(|own| edit.rules.to.for_route(&own, &destination));
                // The owner of a service repeats no request that a route leads to the service of somebody else.
                let rule = own.as_ref().or_else(|| edit.rules.to.for_destination(&destination));
                let elsewhere = rule.filter(|_| clusters_of(&route).into_iter().any(is_of_others));
                let conf = match elsewhere.and_then(|rule| rule.without_producer(&destination.namespace)) {
                    Some(of_others) => edit.faults.to::<RetryConf>(Some(&Arc::new(of_others))),
                    None => edit.faults.to::<RetryConf>(own.as_ref()).or_else(|| of_service.clone()),
                };
                routes.extend(retried(route, conf.as_deref(), protocol));
            }
            host.routes = routes;
        }
    }
}

fn clusters_of(route: &Route) -> Vec<&str> {
    let Some(Action::Route(action)) = &route.action else { return Vec::new() };
    match &action.cluster_specifier {
        Some(ClusterSpecifier::Cluster(name)) => vec![name],
        Some(ClusterSpecifier::WeightedClusters(weighted)) => weighted.clusters.iter().map(|it| &*it.name).collect(),
        _ => Vec::new(),
    }
}

/// The route with its retry policy, after a route for the requests that have a different one.
fn retried(mut route: Route, conf: Option<&RetryConf>, protocol: Protocol) -> Vec<Route> {
    let Some(Action::Route(action)) = &mut route.action else { return vec![route] };
    let http = conf.and_then(|conf| conf.http.as_ref());
    action.retry_policy = match protocol {
        Protocol::Http | Protocol::Http2 => http.and_then(retry_policy::http),
        Protocol::Grpc => conf.and_then(|conf| conf.grpc.as_ref()).and_then(retry_policy::grpc),
        Protocol::Unknown | Protocol::Tcp | Protocol::Tls | Protocol::Mysql => None,
    };
    let unsafe_methods = http.filter(|_| protocol != Protocol::Grpc).and_then(retry_policy::http_unsafe_methods);
    let Some((method, policy)) = unsafe_methods else { return vec![route] };
    let mut of_unsafe = route.clone();
    of_unsafe.r#match.get_or_insert_default().headers.push(method);
    if let Some(Action::Route(action)) = &mut of_unsafe.action {
        action.retry_policy = Some(policy);
    }
    vec![of_unsafe, route]
}

#[cfg(test)]
mod tests;
