//! MeshRetry: retries of failed requests and connections.
//! Resource: Kuma `MeshRetry`. Touches: RouteAction.retry_policy, TcpProxy.max_connect_attempts.
//!
//! Without a conf for its protocol, a request is retried only if nothing of it was sent.

pub(super) mod retry_policy;

use model::kinds::mesh_retry::RetryConf;
use model::registry;
use policy::ResourceRule;

use super::edit::RouteRules;
use super::{Edit, Part, PolicyPlugin, Reads};
use crate::envoy::UInt32Value;
use crate::envoy::route::{RetryPolicy, Route, route::Action};
use crate::protocol::Protocol;

pub(super) const POLICY: PolicyPlugin =
    PolicyPlugin { kind: registry::MESH_RETRY, edits: &[(Part::Outbound, &[Reads::DestinationRules])], edit };

fn edit(edit: &mut Edit<'_>) {
    let rules = RouteRules::new(&edit.rules.to, edit.set);
    for (destination, listener) in edit.set.outbound_listeners_mut() {
        let protocol = listener.protocol;
        let of_service = edit.unapplied.to::<RetryConf>(edit.rules.to.for_destination(&destination));
        for proxy in listener.tcp_proxies_mut() {
            let own = rules.for_tcp(proxy, &destination);
            let conf = edit.unapplied.to::<RetryConf>(own.as_ref()).or_else(|| of_service.clone());
            if let Some(attempts) = conf.and_then(|conf| conf.tcp.as_ref()?.max_connect_attempt) {
                proxy.max_connect_attempts = Some(UInt32Value { value: attempts });
            }
        }
        for host in listener.route_configs_mut().flat_map(|config| &mut config.virtual_hosts) {
            let mut routes = Vec::with_capacity(host.routes.len() * 2);
            for route in host.routes.drain(..) {
                let own = rules.own(&route, &destination);
                let conf = edit.unapplied.to::<RetryConf>(own.as_ref()).or_else(|| of_service.clone());
                let rule = own.as_ref().or(edit.rules.to.for_destination(&destination));
                if protocol == Protocol::Http2 && rule.is_some_and(|rule| has_written_grpc(rule)) {
                    let mut of_grpc = route.clone();
                    of_grpc.r#match.get_or_insert_default().grpc = Some(Default::default());
                    routes.extend(retried(of_grpc, conf.as_deref(), Protocol::Grpc));
                }
                routes.extend(retried(route, conf.as_deref(), protocol));
            }
            host.routes = routes;
        }
    }
}

/// Whether a user has written the section `grpc`. That of the default policy must not replace a written `http`.
fn has_written_grpc(rule: &ResourceRule) -> bool {
    let mut written = rule.origin.iter().filter(|item| !item.policy.is_default);
    written.any(|item| item.policy.spec.to.get(item.rule_index).is_some_and(|it| it.conf["grpc"].is_object()))
}

/// The route with its retry policy, after a route for the requests that have a different one.
fn retried(mut route: Route, conf: Option<&RetryConf>, protocol: Protocol) -> Vec<Route> {
    let Some(Action::Route(action)) = &mut route.action else { return vec![route] };
    // The rule of a MeshHTTPRoute may have set its retries, or only the timeout of each attempt.
    if action.retry_policy.as_ref().is_some_and(|of_rule| !of_rule.retry_on.is_empty()) {
        return vec![route];
    }
    let of_rule = action.retry_policy.take();
    let with_rule = |policy: Option<RetryPolicy>| match &of_rule {
        Some(of_rule) => Some(RetryPolicy { per_try_timeout: of_rule.per_try_timeout, ..policy.unwrap_or_default() }),
        None => policy,
    };
    let http = conf.and_then(|conf| conf.http.as_ref());
    let unsent = || Some(retry_policy::for_unsent_requests());
    action.retry_policy = with_rule(match protocol {
        Protocol::Http | Protocol::Http2 => http.map_or_else(unsent, retry_policy::http),
        Protocol::Grpc => conf.and_then(|conf| conf.grpc.as_ref()).map_or_else(unsent, retry_policy::grpc),
        Protocol::Unknown | Protocol::Tcp | Protocol::Tls | Protocol::Mysql => None,
    });
    let unsafe_methods = http.filter(|_| protocol != Protocol::Grpc).and_then(retry_policy::http_unsafe_methods);
    let Some((method, policy)) = unsafe_methods else { return vec![route] };
    let mut of_unsafe = route.clone();
    of_unsafe.r#match.get_or_insert_default().headers.push(method);
    if let Some(Action::Route(action)) = &mut of_unsafe.action {
        action.retry_policy = with_rule(Some(policy));
    }
    vec![of_unsafe, route]
}

#[cfg(test)]
mod tests;
