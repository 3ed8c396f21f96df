//! Narrows down the calls whose outcome can change. Pairs are in the order before and after.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::{CallChange, Excerpt};
use model::registry::{
    DATAPLANE, MESH_ACCESS_LOG, MESH_CIRCUIT_BREAKER, MESH_FAULT_INJECTION, MESH_HEALTH_CHECK, MESH_IDENTITY,
    MESH_METRIC, MESH_RATE_LIMIT, MESH_RETRY, MESH_TIMEOUT, MESH_TLS, MESH_TRACE, MESH_TRAFFIC_PERMISSION, MESH_TRUST,
};
use model::{Change, Key, Kind, Kri};
use xds::view::DataplaneEntry;
use xds::{MeshView, ProxyConfig, Touched};

use crate::callers::{is_zone_proxy, workload};
use crate::explain::server::instances;
use crate::permissions::identity_of;

/// The kinds that never change the verdict of an explanation.
const NEUTRAL_KINDS: [Kind; 9] = [
    MESH_ACCESS_LOG,
    MESH_CIRCUIT_BREAKER,
    MESH_FAULT_INJECTION,
    MESH_HEALTH_CHECK,
    MESH_METRIC,
    MESH_RATE_LIMIT,
    MESH_RETRY,
    MESH_TIMEOUT,
    MESH_TRACE,
];

pub(super) fn may_change_outcomes(changes: &[Change]) -> bool {
    changes.iter().any(|change| !NEUTRAL_KINDS.contains(&change.key.kind))
}

/// The services whose instances may accept other callers than before. The configuration of a caller does not show that.
pub(super) fn find_changed_servers(after: &MeshView, changes: &[Change], touched: &Touched) -> BTreeSet<Kri> {
    let keys = || changes.iter().map(|change| &change.key);
    let changes_access =
        keys().any(|key| [MESH_IDENTITY, MESH_TLS, MESH_TRAFFIC_PERMISSION, MESH_TRUST].contains(&key.kind));
    let written = Touched::Some(keys().filter(|key| key.kind == DATAPLANE).map(|key| Arc::clone(&key.name)).collect());
    let servers = if changes_access { written.or(touched.clone()) } else { written };
    let changed = after.list_destinations(&after.find_served(&servers)).into_iter().filter(|service| {
        service
            .ports
            .iter()
            .any(|port| instances(after, service, port).values().any(|it| servers.contains(it.entry.name())))
    });
    changed.map(|service| service.kri.clone()).collect()
}

/// The ports whose calls can change if nothing but endpoints and `servers` differ for their callers; otherwise `None`.
pub(super) fn find_changed_ports(
    [before, after]: [&MeshView; 2],
    changed: &[&Key],
    servers: &BTreeSet<Kri>,
) -> Option<BTreeSet<Kri>> {
    if before.ports_version() != after.ports_version()
        || changed.iter().any(|key| key.kind != DATAPLANE && !key.kind.is_destination)
    {
        return None;
    }
    let written = changed.iter().filter_map(|key| after.resource(key)).map(|it| Kri::from_resource(it));
    let others = after.endpoints_changed_since(before.endpoints_version())?.chain(servers).cloned();
    after.find_ports_leading_to(&written.chain(others).collect())
}

/// The proxies that keep their configuration, and whose calls to `servers` have to be compared.
pub(super) fn list_untouched_callers<'a>(
    after: &'a MeshView,
    changes: &[Change],
    touched: &Touched,
    servers: &BTreeSet<Kri>,
    denied: &Excerpt<CallChange>,
) -> Vec<&'a str> {
    let mut callers = after.list_touched(&after.users_of(servers));
    callers.retain(|entry| !touched.contains(entry.name()));
    let is_whole =
        denied.items.len() == denied.total && denied.items.iter().all(|it| it.callers.items.len() == it.callers.total);
    if is_whole && changes.iter().all(|change| change.key.kind == MESH_TRAFFIC_PERMISSION) {
        // Only the calls of denied workloads can break. One instance of each other one shows the routes that cannot be evaluated.
        let denied = BTreeSet::from_iter(denied.items.iter().flat_map(|it| &it.callers.items));
        let mut seen = BTreeSet::new();
        callers.retain(|entry| {
            let name = workload(entry);
            denied.contains(&name) || seen.insert(name)
        });
    }
    callers.into_iter().map(|entry| &**entry.name()).collect()
}

/// Proxies that share their outbounds.
pub(super) struct CallerClass<'a> {
    /// This and `configs` are those of any one of them.
    pub(super) entries: [&'a DataplaneEntry; 2],
    pub(super) configs: [&'a ProxyConfig; 2],
    pub(super) has_new_ids: bool,
    /// Their workloads and SPIFFE IDs.
    pub(super) callers: BTreeSet<(String, [Option<String>; 2])>,
}

/// Each proxy comes with the name of its Dataplane.
pub(super) fn classify_callers<'a>(
    views: [&'a MeshView; 2],
    proxies: impl Iterator<Item = (&'a str, [&'a ProxyConfig; 2])>,
) -> Vec<CallerClass<'a>> {
    let mut classes = Vec::new();
    let mut positions = BTreeMap::new();
    for (name, configs) in proxies {
        let [Some(old), Some(new)] = views.map(|view| view.dataplane(name)) else { continue };
        if is_zone_proxy(old) {
            continue;
        }
        let ids = [identity_of(views[0], old), identity_of(views[1], new)];
        let has_new_ids = ids[0] != ids[1];
        let gateway = old.gateway.as_ref().map(|it| &it.resource.key);
        let at =
            *positions.entry((configs.map(ProxyConfig::outbound_class), has_new_ids, gateway)).or_insert(classes.len());
        if at == classes.len() {
            classes.push(CallerClass { entries: [old, new], configs, has_new_ids, callers: BTreeSet::new() });
        }
        classes[at].callers.insert((workload(old), ids));
    }
    classes
}
