//! Selects the broken calls of a preview that were really made. A rollout does not start unless these are accepted.

use std::collections::{BTreeMap, BTreeSet};

use api_types::MeshEffect;
use call_stats::PortSnapshot;
use model::Kri;
use model::kinds::mesh_rollout::CallPair;
use model::registry::MESH_GATEWAY;

use super::limits::sum_calls;
use crate::namespaced_name;

/// The pairs of caller and service whose calls would fail, each with the first reason. `effect` must have its whole lists, and
/// `hour` has the sums of the last hour with their callers.
pub fn list_seen_breaks(effect: &MeshEffect, hour: &[PortSnapshot]) -> Vec<(CallPair, String)> {
    let sums = sum_calls(hour);
    let working = sums.iter().filter(|(_, tally)| tally.activity() > tally.failed(|_| true));
    let seen = BTreeSet::from_iter(working.map(|((port, caller), _)| (&*port.service, *caller)));
    let mut pairs = BTreeMap::new();
    for calls in &effect.broken_calls.items {
        let Some(kri) = Kri::parse(&calls.service_kri) else { continue };
        for caller in &calls.callers.items {
            // Servers know which other foreign callers they have, and `denied_callers` lists them.
            let is_client = caller.foreign && (kri.kind == MESH_GATEWAY || calls.measured);
            if seen.contains(&(&*calls.service_kri, (!is_client).then_some(&*caller.name))) {
                let from = if is_client { CallPair::CLIENTS } else { &caller.name }.to_owned();
                pairs.entry(CallPair { from, to: namespaced_name(&kri) }).or_insert_with(|| calls.message.clone());
            }
        }
    }
    for call in &effect.denied_callers.items {
        // Workloads can share an identity, and the calls of the last hour tell which of them have used it.
        let mut edges = Vec::from_iter(call.edges.iter().filter(|(from, to)| seen.contains(&(to, Some(from)))));
        if edges.is_empty() && call.edges.len() == 1 {
            edges.extend(&call.edges);
        }
        let server = call.server.split([':', '@']).next().unwrap_or_default();
        let foreign = edges.is_empty().then(|| (name_foreign_caller(&call.caller), server.to_owned()));
        let own = edges.into_iter().filter_map(|(from, to)| Some((from.clone(), namespaced_name(&Kri::parse(to)?))));
        for (from, to) in own.chain(foreign) {
            pairs.entry(CallPair { from, to }).or_insert_with(|| format!("the caller would be denied: {call}"));
        }
    }
    pairs.into_iter().collect()
}

/// The name of the workload in a SPIFFE ID of the default templates. An address stands for a client without a proxy.
fn name_foreign_caller(caller: &str) -> String {
    let path = caller.strip_prefix("spiffe://").into_iter().flat_map(|id| id.split('/').skip(1));
    match Vec::from_iter(path)[..] {
        ["ns", namespace, "sa", account] => format!("{account}.{namespace}"),
        [.., workload] => workload.to_owned(),
        [] => CallPair::CLIENTS.to_owned(),
    }
}
