//! Sends retries to other endpoints, and lets zone proxies retry failed connects.

use std::collections::BTreeSet;
use std::time::Duration;

use model::kinds::mesh_retry::{HostPredicate, HostSelection};
use model::registry::MESH_MULTI_ZONE_SERVICE;

use super::marked_failures::retry_marked;
use crate::envoy::core::BackoffStrategy;
use crate::envoy::route::RetryPolicy;
use crate::envoy::{UInt32Value, duration};
use crate::policies::client_routes::forwarding;
use crate::policies::edit::clusters_of;
use crate::policies::mesh_circuit_breaker::{default_threshold, effective_limit};
use crate::policies::mesh_retry::retry_policy::{
    CONNECT_ATTEMPTS, NOTHING_SENT, add_condition, for_unsent_requests, retries_all_failures, select_hosts,
};
use crate::resource_set::{Origin, ResourceSet};

/// How often Envoy picks again to find an endpoint that a request has not tried. Then it takes the last pick.
const HOST_PICKS: i64 = 5;
/// A TCP retry waits for a random part of this, so that the worker thread learns of the ejection first.
const TCP_BACKOFF: Duration = Duration::from_millis(100);

/// Completes the retry settings of outbounds and zone proxies.
pub(crate) fn use_other_endpoints(set: &mut ResourceSet) {
    let mut multi_zone = BTreeSet::new();
    for (destination, resource) in set.destination_clusters_mut().filter(|(_, it)| it.protocol.is_http()) {
        multi_zone.extend((destination.kind == MESH_MULTI_ZONE_SERVICE).then(|| resource.name().to_owned()));
        // All requests that wait for a connection fail at the same time. Envoy would retry three of them.
        let limits = default_threshold(&mut resource.cluster);
        limits.max_retries.get_or_insert(UInt32Value { value: effective_limit(limits.max_pending_requests) });
    }
    let balances = |origin| matches!(origin, Origin::Outbound | Origin::Ingress | Origin::Egress);
    for listener in set.listeners.values_mut().filter(|listener| balances(listener.origin)) {
        for proxy in listener.tcp_proxies_mut() {
            proxy.max_connect_attempts.get_or_insert(UInt32Value { value: CONNECT_ATTEMPTS });
            let interval = Some(duration(TCP_BACKOFF));
            proxy.backoff_options.get_or_insert(BackoffStrategy { base_interval: interval, max_interval: interval });
        }
        let is_egress = listener.origin == Origin::Egress;
        for route in listener.routes_mut() {
            let has_priorities = is_egress || clusters_of(route).iter().any(|name| multi_zone.contains(*name));
            let Some(action) = forwarding(route) else { continue };
            if is_egress {
                action.retry_policy.get_or_insert_with(for_unsent_requests);
            } else {
                action.retry_policy.iter_mut().for_each(retry_unsent);
                action.retry_policy.iter_mut().for_each(retry_marked);
            }
            action.retry_policy.iter_mut().for_each(|policy| omit_previous(policy, has_priorities));
        }
    }
}

/// A `retryOn` adds to the retries of requests that no server has received. A policy without conditions retries nothing.
fn retry_unsent(policy: &mut RetryPolicy) {
    if !policy.retry_on.is_empty() && !retries_all_failures(policy) {
        NOTHING_SENT.split(',').for_each(|condition| add_condition(policy, condition));
    }
}

fn omit_previous(policy: &mut RetryPolicy, has_priorities: bool) {
    if !policy.retry_host_predicate.is_empty() || policy.retry_priority.is_some() {
        return;
    }
    let selection = |predicate| HostSelection { predicate, tags: None, update_frequency: None };
    select_hosts(policy, &selection(HostPredicate::OmitPreviousHosts));
    if has_priorities {
        select_hosts(policy, &selection(HostPredicate::OmitPreviousPriorities));
    }
    if policy.host_selection_retry_max_attempts == 0 {
        policy.host_selection_retry_max_attempts = HOST_PICKS;
    }
}
