//! The impact of a write beyond acknowledgements: affected proxies that are offline, and what it leaves unapplied.

use std::collections::BTreeSet;
use std::time::Duration;

use api_types::{Impact, NamedResource, ProxyName, UnappliedStatus};
use model::kinds::dataplane::{Dataplane, Inbound};
use model::transition::LostProxies;
use model::{Change, FaultReason, Key, Kri, Timestamp, registry};
use xds::bootstrap::ProxyMetadata;
use xds::view::DataplaneEntry;
use xds::{MeshView, Touched};

use super::outages;
use crate::components::running::RunningControlPlane;
use crate::faults::own::FaultCollector;
use crate::questions::filter::StatusFilter;
use crate::written;

fn is_ready_pod(state: &store::State, proxy: &ProxyName) -> bool {
    let dataplane = state.get(&Key::new(registry::DATAPLANE, &proxy.mesh, &proxy.name));
    let in_pod = dataplane.filter(|dataplane| dataplane.label(model::labels::SERVICE_ACCOUNT).is_some());
    in_pod.and_then(|it| it.spec::<Dataplane>()).is_some_and(|spec| spec.inbounds().iter().any(Inbound::is_ready))
}

/// The impact on this replica of the last changes of these resources; without any, of all resources.
pub(super) fn measure(
    faults: &FaultCollector,
    running: &dyn RunningControlPlane,
    keys: &[Key],
    connected: &BTreeSet<ProxyName>,
) -> Impact {
    let state = faults.store.snapshot();
    let mut list = faults.own_faults();
    let undo = written::undo_last_changes(&state, keys);
    let mut affected = BTreeSet::new();
    let mut caused = BTreeSet::new();
    let mut denies_calls = false;
    for (view, _) in state.list_kind(registry::MESH).filter_map(|mesh| running.view(&mesh.key.name)) {
        let mut touched = if keys.is_empty() { Touched::All } else { Touched::None };
        let mut ports = None;
        if undo.iter().any(|change| MeshView::holds(view.mesh(), &change.key)) {
            let before;
            (before, touched) = view.fold(&undo);
            ports = find_changed_ports([&before, &view], &undo);
            denies_calls = denies_calls || has_denied_calls(&state, &view, &undo);
            if !list.items.is_empty() {
                caused.extend(new_errors(&before, &view));
            }
        }
        let mut entries = view.list_touched(&touched);
        entries.retain(|entry| ports.as_ref().is_none_or(|ports| may_call(&state, &view, entry, ports)));
        affected.extend(entries.into_iter().map(|entry| ProxyName::new(view.mesh(), entry.name())));
    }
    list.retain(|item| {
        let is_affected = || affected.contains(&ProxyName::new(&item.mesh, &item.dataplane));
        let is_step = item.reason == FaultReason::WaitingForProxies;
        keys.is_empty()
            || is_step
            || names_any(&item.origins, keys)
            || caused.contains(item)
            || is_affected() && obstructs(item, keys)
    });
    // A MeshGateway is created before its instances, so that write must not fail.
    list.warnings.extend(list.items.extract_if(.., |item| item.reason == FaultReason::NoGatewayInstance));
    let online = connected.iter().filter(|it| affected.remove(*it)).count();
    let unapplied = list.items.into_iter().collect();
    let warnings = list.warnings.into_iter().collect();
    let outages = outages::find(&state, &connected.iter().map(|it| &*it.mesh).collect(), keys);
    let disconnected_pods = affected.iter().filter(|proxy| is_ready_pod(&state, proxy)).cloned().collect();
    Impact {
        online,
        offline: affected,
        disconnected_pods,
        lost: BTreeSet::new(),
        outages,
        unapplied,
        warnings,
        denies_calls,
        unfiltered: keys.is_empty(),
    }
}

/// The ports whose outbounds differ between two views; `None` if more may differ.
fn find_changed_ports(views: [&MeshView; 2], changes: &[Change]) -> Option<BTreeSet<Kri>> {
    let keys = Vec::from_iter(changes.iter().map(|it| &it.key).filter(|key| MeshView::holds(views[0].mesh(), key)));
    let [before, after] = views.map(|view| view.find_policy_ports(&keys));
    Some(&before? | &after?)
}

fn may_call(state: &store::State, view: &MeshView, entry: &DataplaneEntry, ports: &BTreeSet<Kri>) -> bool {
    let insight = || state.get(&Key::new(registry::DATAPLANE_INSIGHT, view.mesh(), entry.name()));
    xds::proxy_builder::may_call(view, entry, ports, || ProxyMetadata::read_insight(insight()?).ok())
}

/// The faults of some proxies, and which of them are not connected to this replica.
pub(super) fn measure_proxies(
    faults: &FaultCollector,
    running: &dyn RunningControlPlane,
    filter: &StatusFilter,
    connected: &BTreeSet<ProxyName>,
) -> Impact {
    let list = faults.list_own_faults(Some(filter));
    let view = running.view(&filter.mesh);
    let stored =
        filter.proxies.iter().filter(|name| view.as_ref().is_some_and(|(view, _)| view.dataplane(name).is_some()));
    let mut offline: BTreeSet<_> = stored.map(|name| ProxyName::new(&filter.mesh, name)).collect();
    let online = connected.iter().filter(|it| offline.remove(*it)).count();
    let unapplied = list.items.into_iter().collect();
    let warnings = list.warnings.into_iter().collect();
    Impact { online, offline, unapplied, warnings, ..Impact::default() }
}

/// Shortly after the start of a replica, the `offline` proxies that have run before it, and not since.
pub(super) fn list_returning(
    state: &store::State,
    offline: &BTreeSet<ProxyName>,
    started: Timestamp,
    now: Timestamp,
) -> BTreeSet<ProxyName> {
    /// `kuma-dp` pauses for at most five seconds between its attempts to connect.
    const RETURN_TIME: Duration = Duration::from_secs(10);
    let is_early = now.duration_since(started).unsigned_abs() < RETURN_TIME;
    let has_run_before = |proxy: &&ProxyName| {
        let insight = state.get(&Key::new(registry::DATAPLANE_INSIGHT, &proxy.mesh, &proxy.name));
        insight.is_some_and(|it| it.meta.modification_time < started)
    };
    offline.iter().take_while(|_| is_early).filter(has_run_before).cloned().collect()
}

/// Finds the lost proxies in the sum of all replicas. `states` are from before and after their reports, so that a proxy is found even
/// if a record has replaced its Dataplane meanwhile.
pub(super) fn add_lost(sum: &mut Impact, states: [&store::State; 2]) {
    for state in states {
        let has_run = |it: &&ProxyName| state.get(&Key::new(registry::DATAPLANE_INSIGHT, &it.mesh, &it.name)).is_some();
        sum.lost.extend(sum.offline.iter().filter(has_run).cloned());
        for mesh in state.list_kind(registry::MESH).map(|mesh| &mesh.key.name) {
            let mut recorded = state.record(&LostProxies::record(mesh)).unwrap_or_default();
            recorded.prune(clock::now());
            sum.lost.extend(recorded.0.keys().map(|name| ProxyName::new(mesh, name)));
        }
    }
}

/// Adds the report of another replica. A proxy is offline if it is connected to none.
pub(super) fn add_replica(sum: &mut Impact, other: Impact) {
    sum.online = sum.online.saturating_add(other.online);
    sum.denies_calls |= other.denies_calls;
    sum.offline.retain(|proxy| other.offline.contains(proxy));
    sum.disconnected_pods.retain(|proxy| other.offline.contains(proxy));
    outages::add_replica(&mut sum.outages, &other.outages);
    sum.unapplied.extend(other.unapplied);
    sum.warnings.extend(other.warnings);
}

/// Adds the report of a zone.
pub(super) fn add_zone(sum: &mut Impact, zone: &str, other: Impact) {
    let in_zone = |item| UnappliedStatus { zone: zone.to_owned(), ..item };
    sum.online = sum.online.saturating_add(other.online);
    sum.denies_calls |= other.denies_calls;
    let proxy_in_zone = |proxy| ProxyName { zone: zone.to_owned(), ..proxy };
    sum.offline.extend(other.offline.into_iter().map(proxy_in_zone));
    sum.disconnected_pods.extend(other.disconnected_pods.into_iter().map(proxy_in_zone));
    sum.lost.extend(other.lost.into_iter().map(proxy_in_zone));
    outages::add_zone(&mut sum.outages, zone, other.outages);
    sum.unapplied.extend(other.unapplied.into_iter().map(in_zone));
    sum.warnings.extend(other.warnings.into_iter().map(in_zone));
}

/// Keeps what concerns these resources, if a zone has reported on all of its own.
pub(super) fn narrow_to(sum: &mut Impact, keys: &[Key]) {
    if sum.unfiltered && !keys.is_empty() {
        outages::narrow_to(&mut sum.outages, keys);
        sum.unapplied.retain(|item| names_any(&item.origins, keys) || obstructs(item, keys));
        sum.warnings.retain(|item| names_any(&item.origins, keys) || item.reason == FaultReason::WaitingForProxies);
    }
}

fn has_denied_calls(state: &store::State, view: &MeshView, undo: &[Change]) -> bool {
    let undo = written::undo_later_permissions(state, view, undo);
    let (before, touched) = view.fold(&undo);
    analysis::preview::denies_calls([&before, view], &undo, &touched)
}

/// The errors of a view whose resource did not have that reason before.
fn new_errors(before: &MeshView, after: &MeshView) -> impl Iterator<Item = UnappliedStatus> + use<> {
    let [old, new] = after.compare_unapplied(before);
    let known: BTreeSet<_> = old.into_iter().map(|item| (item.key, item.reason)).collect();
    let errors = new.into_iter().filter(|item| !item.reason.is_warning());
    errors.filter(move |item| !known.contains(&(item.key.clone(), item.reason))).map(|item| (&item).into())
}

/// Whether one of the origins is among these keys, which are in order.
pub(super) fn names_any(origins: &[NamedResource], keys: &[Key]) -> bool {
    origins.iter().filter_map(NamedResource::key).any(|origin| keys.binary_search(&origin).is_ok())
}

/// Whether an error of a proxy may keep these resources from it. Policies of a kind are merged, and only one of them is named
/// if the result is invalid. If the Dataplane is named, a listener or cluster is missing for an unknown policy.
pub(crate) fn obstructs(item: &UnappliedStatus, keys: &[Key]) -> bool {
    let is_related = |kind: &str| kind == registry::DATAPLANE.name || keys.iter().any(|key| key.kind.name == kind);
    item.reason.blocks_proxy()
        || item.reason == FaultReason::InvalidConfiguration && item.origins.iter().any(|it| is_related(&it.kind))
}
