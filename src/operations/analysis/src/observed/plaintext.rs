//! The callers without mTLS at permissive ports, which strict mTLS would refuse.

use std::collections::BTreeMap;

use call_stats::{ANONYMOUS_CALLERS_MAX, CallerHistory, UnixSeconds, has_identity};
use model::Resource;
use model::kinds::dataplane::Dataplane;
use model::registry::DATAPLANE;
use xds::{MeshView, Touched};

use super::ports::{PortInstances, Reach, accept_claims, index_ports, name_port};

/// A caller without a proxy is reported for this long after its last call, which covers an hourly job.
const RECENT_S: u32 = 3900;
/// The same for a caller with a Dataplane. Servers of earlier releases report a known caller once a minute.
const RECENT_WITH_PROXY_S: u32 = 150;
/// For this long after a Dataplane was created, its machine still installs its rules and its callers still learn of it.
const JOIN_S: i64 = 20;

/// The Dataplanes of a mesh, by their addresses.
pub(super) struct JoinedAddresses<'a> {
    view: &'a MeshView,
    dataplanes: BTreeMap<&'a str, &'a Resource>,
}

impl<'a> JoinedAddresses<'a> {
    pub(super) fn index(view: &'a MeshView) -> Self {
        let dataplanes = view.list_kind(DATAPLANE).filter_map(|it| Some((it.spec::<Dataplane>()?.address(), &**it)));
        Self { view, dataplanes: dataplanes.collect() }
    }

    /// Whether the caller at this address has a proxy, and made its last call without mTLS before it had joined, or while a server joined.
    pub(super) fn has_moved_to_mtls(&self, address: &str, servers: &PortInstances<'_>, last_call: UnixSeconds) -> bool {
        let measure_since_join_s =
            |dataplane: &Resource| i64::from(last_call) - dataplane.meta.creation_time.as_second();
        let mut servers = servers.dataplanes.iter().filter_map(|name| self.view.dataplane(name));
        self.dataplanes.get(address).is_some_and(|caller| {
            measure_since_join_s(caller) <= JOIN_S
                || servers.any(|server| (0..=JOIN_S).contains(&measure_since_join_s(&server.resource)))
        })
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
    let joined = JoinedAddresses::index(view);
    let sentences = history.ports.iter().filter_map(|(port, callers)| {
        let instances = ports.get(port)?;
        let addresses = Vec::from_iter(callers.last_calls.iter().filter(|(caller, _)| !has_identity(caller)));
        let accepted = addresses.iter().filter(|(caller, last_call)| {
            instances.list_reach(caller, |_| true).contains(&Reach::Whole)
                && !joined.has_moved_to_mtls(caller, instances, **last_call)
        });
        let named = Vec::from_iter(accepted.filter_map(|(caller, last_call)| {
            describe_caller(caller, joined.dataplanes.get(caller.as_str()).copied(), **last_call, now)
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
