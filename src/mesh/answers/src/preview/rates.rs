//! Orders broken calls by their current rates.

use std::collections::BTreeMap;

use api_types::{BrokenCalls, Excerpt};

/// Calls per second, by the workload of the caller and the identifier of the service without a port.
pub type CallRates = BTreeMap<(String, String), f64>;

/// Replaces the rates, puts the busiest calls and callers first, and shortens the lists. A workload that `rates` lacks makes no
/// calls. Without `rates`, the order is by name.
pub fn rank_by_rate(broken: &mut Excerpt<BrokenCalls>, rates: Option<&CallRates>) {
    // An unknown rate matters more than no calls.
    let compare =
        |a: Option<f64>, b: Option<f64>| b.unwrap_or(f64::MIN_POSITIVE).total_cmp(&a.unwrap_or(f64::MIN_POSITIVE));
    for calls in &mut broken.items {
        let (callers, mut key) = (&mut calls.callers.items, (String::new(), calls.service_kri.clone()));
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
