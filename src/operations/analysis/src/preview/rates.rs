//! Orders broken calls by their current rates.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{BrokenCalls, Excerpt, MeshEffect};

/// Calls per second, by the workload of the caller and the identifier of the service without a port.
pub type CallRates = BTreeMap<(String, String), f64>;

/// Replaces the rates, puts the busiest calls and callers first, and shortens the lists. A workload that `rates` lacks makes no
/// calls. Without `rates`, the order is by name.
pub fn rank_by_rate(broken: &mut Excerpt<BrokenCalls>, rates: Option<&CallRates>) {
    // An unknown rate matters more than no calls.
    let compare =
        |a: Option<f64>, b: Option<f64>| b.unwrap_or(f64::MIN_POSITIVE).total_cmp(&a.unwrap_or(f64::MIN_POSITIVE));
    for calls in &mut broken.items {
        let callers = &mut calls.callers.items;
        let mut key = (String::new(), calls.service_kri.clone());
        for caller in &mut *callers {
            key.0.clone_from(&caller.name);
            caller.calls_per_second = rates.filter(|_| !caller.foreign).map(|it| it.get(&key).copied().unwrap_or(0.0));
        }
        let sum: f64 = callers.iter().filter_map(|it| it.calls_per_second).sum();
        calls.calls_per_second = (sum > 0.0 || callers.iter().all(|it| it.calls_per_second.is_some())).then_some(sum);
        callers.sort_by(|a, b| {
            compare(a.calls_per_second, b.calls_per_second)
                .then_with(|| (a.foreign, &a.name).cmp(&(b.foreign, &b.name)))
        });
        calls.callers.shorten();
    }
    broken.items.sort_by(|a, b| {
        compare(a.calls_per_second, b.calls_per_second)
            .then_with(|| (&a.service, &a.message).cmp(&(&b.service, &b.message)))
    });
    broken.shorten();
}

/// Shortens the denied callers that were seen, and leaves out those that the broken calls already show with a current rate.
pub fn omit_active_callers(MeshEffect { broken_calls, denied_callers, .. }: &mut MeshEffect) {
    let mut active = BTreeSet::new();
    for calls in &broken_calls.items {
        let callers = calls.callers.items.iter().filter(|it| it.calls_per_second > Some(0.0));
        active.extend(callers.map(|caller| (&caller.name, &calls.service_kri)));
    }
    denied_callers.items.retain(|call| !call.edges.iter().any(|(caller, service)| active.contains(&(caller, service))));
    denied_callers.total = denied_callers.items.len();
    denied_callers.shorten();
}
