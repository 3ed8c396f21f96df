//! The callers without mTLS at permissive ports, which strict mTLS would refuse.

use std::collections::BTreeMap;

use call_stats::{ANONYMOUS_CALLERS_MAX, CallerHistory, UnixSeconds, has_identity};
use model::Resource;
use model::kinds::dataplane::Dataplane;
use model::registry::DATAPLANE;
use xds::{MeshView, Touched};

use super::ports::{Reach, accept_claims, index_ports, name_port, to_timestamp};

/// A caller without a proxy is reported for this long after its last call, which covers an hourly job.
const RECENT_S: u32 = 3900;
/// The same for a caller with a Dataplane. Servers report a known caller once a minute.
const RECENT_WITH_PROXY_S: u32 = 150;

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
    let dataplanes = view.list_kind(DATAPLANE).filter_map(|it| Some((it.spec::<Dataplane>()?.address(), &**it)));
    let by_address = BTreeMap::from_iter(dataplanes);
    let sentences = history.ports.iter().filter_map(|(port, callers)| {
        let instances = ports.get(port)?;
        let addresses = Vec::from_iter(callers.last_calls.iter().filter(|(caller, _)| !has_identity(caller)));
        let accepted =
            addresses.iter().filter(|(caller, _)| instances.list_reach(caller, |_| true).contains(&Reach::Whole));
        let named = Vec::from_iter(accepted.filter_map(|(caller, last_call)| {
            describe_caller(caller, by_address.get(caller.as_str()).copied(), **last_call, now)
        }));
        let more = if addresses.len() >= ANONYMOUS_CALLERS_MAX { ", and possibly from others" } else { "" };
        let server = name_port(port, None);
        (!named.is_empty()).then(|| format!("{server} has accepted calls without mTLS from {}{more}", named.join(", ")))
    });
    sentences.collect()
}

/// Names a caller; `None` if it has joined since its last call, or has a proxy and has stopped such calls.
fn describe_caller(
    address: &str,
    dataplane: Option<&Resource>,
    last_call: UnixSeconds,
    now: UnixSeconds,
) -> Option<String> {
    let age_s = now.saturating_sub(last_call);
    let Some(dataplane) = dataplane else { return Some(format!("{address} ({age_s}s ago)")) };
    let is_current = to_timestamp(last_call) > dataplane.meta.creation_time && age_s <= RECENT_WITH_PROXY_S;
    is_current.then(|| format!("{address} ({age_s}s ago, Dataplane {:?})", dataplane.key.name))
}
