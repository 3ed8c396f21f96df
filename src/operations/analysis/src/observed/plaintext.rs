//! The callers without mTLS at permissive ports, which strict mTLS would refuse.

use std::collections::BTreeMap;

use call_stats::{ANONYMOUS_CALLERS_MAX, CallerHistory, UnixSeconds, has_identity};
use model::Resource;
use xds::{MeshView, Touched};

use super::ports::{Reach, accept_claims, index_ports, name_port};

/// A caller without a proxy is reported for this long after its last call, which covers an hourly job.
const RECENT_S: u32 = 3900;
/// The same for a caller with a Dataplane, which is expected to stop such calls.
const RECENT_WITH_PROXY_S: u32 = 150;
/// For this long after its Dataplane was created, a machine may still install its rules.
const JOIN_S: i64 = 20;

/// The Dataplanes of the machines in a mesh, by their addresses. The address of a Pod says nothing about its earlier owners.
pub(super) struct JoinedMachines<'a>(BTreeMap<&'a str, &'a Resource>);

impl<'a> JoinedMachines<'a> {
    pub(super) fn index(view: &'a MeshView) -> Self {
        let machines = view.dataplanes().filter(|entry| !view.is_pod(entry));
        Self(machines.map(|entry| (entry.spec.address(), &*entry.resource)).collect())
    }

    /// Whether the machine at this address has joined since a call without mTLS.
    pub(super) fn has_joined_since(&self, address: &str, call: UnixSeconds) -> bool {
        self.0
            .get(address)
            .is_some_and(|dataplane| i64::from(call) <= dataplane.meta.creation_time.as_second() + JOIN_S)
    }
}

/// One sentence for each permissive port that has recently had callers without mTLS.
pub fn describe_plaintext_callers(view: &MeshView, mut history: CallerHistory, now: UnixSeconds) -> Vec<String> {
    history.expire(now.saturating_sub(RECENT_S));
    history.ports.retain(|_, callers| callers.last_calls.keys().any(|caller| !has_identity(caller)));
    if history.ports.is_empty() {
        return Vec::new();
    }
    let ports = index_ports(view, &Touched::All);
    // The finding grants nothing, so a proxy is believed about the port that it belongs to.
    accept_claims(&mut history, |_, _| true);
    let joined = JoinedMachines::index(view);
    let sentences = history.ports.iter().filter_map(|(port, callers)| {
        let instances = ports.get(port)?;
        let addresses = Vec::from_iter(callers.last_calls.iter().filter(|(caller, _)| !has_identity(caller)));
        let accepted = addresses.iter().filter(|(caller, last_call)| {
            instances.list_reach(caller, |_| true).contains(&Reach::Whole)
                && !joined.has_joined_since(caller, **last_call)
        });
        let named = Vec::from_iter(accepted.filter_map(|(caller, last_call)| {
            describe_caller(caller, joined.0.get(caller.as_str()).copied(), **last_call, now)
        }));
        let more = if addresses.len() >= ANONYMOUS_CALLERS_MAX { ", and possibly from others" } else { "" };
        let server = name_port(port, None);
        (!named.is_empty()).then(|| format!("{server} has accepted calls without mTLS from {}{more}", named.join(", ")))
    });
    sentences.collect()
}

/// Names a caller; `None` if it has a proxy and has stopped such calls.
fn describe_caller(
    address: &str,
    dataplane: Option<&Resource>,
    last_call: UnixSeconds,
    now: UnixSeconds,
) -> Option<String> {
    let age_s = now.saturating_sub(last_call);
    let Some(dataplane) = dataplane else { return Some(format!("{address} ({age_s}s ago)")) };
    (age_s <= RECENT_WITH_PROXY_S).then(|| format!("{address} ({age_s}s ago, Dataplane {:?})", dataplane.key.name))
}
