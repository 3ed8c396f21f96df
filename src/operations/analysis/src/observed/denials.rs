//! The callers that were seen, and would be denied.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_types::{Excerpt, SeenCall};
use call_stats::{CallerHistory, UnixSeconds, WorkloadPort, has_identity};
use model::Resource;
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use xds::{MeshView, Touched};

use super::plaintext::JoinedMachines;
use super::ports::{accept_claims, add_other_instances, describe_call, index_ports};
use crate::callers::workload;
use crate::permissions::identity_of;

/// Whether a resource is a permission with `allowWithShadowDeny`.
pub fn has_audit_rules(resource: &Resource) -> bool {
    let mut rules = resource.spec::<MeshTrafficPermission>().into_iter().flat_map(|spec| &spec.rules);
    rules.any(|rule| rule.default.allow_with_shadow_deny.is_some())
}

/// The callers that only `allowWithShadowDeny` allows. `services` are identifiers; `None` also selects the ports without a
/// service. `zone` is added to the names of servers.
pub fn list_audited(
    view: &MeshView,
    history: CallerHistory,
    services: Option<&BTreeSet<String>>,
    zone: Option<&str>,
) -> Excerpt<SeenCall> {
    let mut ports = index_ports(view, &Touched::All);
    if let Some(services) = services {
        ports.retain(|_, port| port.services.keys().any(|kri| services.contains(&kri.with_section("").to_string())));
    }
    let mut calls = select_calls(history, |port, caller, time| {
        let instances = ports.get(port)?;
        let is_audited =
            instances.list_reach(caller, |grant| !grant.is_audit) != instances.list_reach(caller, |_| true);
        is_audited.then(|| describe_call(port, zone, caller, time))
    });
    calls.shorten();
    calls
}

/// All callers that are allowed in the first view, and denied in the second. [`crate::preview::omit_active_callers`] shortens the list.
/// Only `servers` may decide differently. `read_history` returns the callers of at least the ports that its argument accepts.
pub fn list_newly_denied(
    views: [&MeshView; 2],
    servers: &Touched,
    read_history: impl FnOnce(&dyn Fn(&WorkloadPort) -> bool) -> CallerHistory,
) -> Excerpt<SeenCall> {
    let servers = add_other_instances(views, servers);
    let [before, after] = views.map(|view| index_ports(view, &servers));
    let wanted: BTreeSet<_> = before.keys().map(|port| &port.labels).collect();
    let history = read_history(&|port| wanted.contains(&port.labels));
    let workloads = LazyCell::new(|| {
        let mut by_id = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in views[0].sample_workloads(|_| true) {
            by_id.entry(identity_of(views[0], entry).unwrap_or_default()).or_default().insert(workload(entry));
        }
        by_id
    });
    let joined = LazyCell::new(|| JoinedMachines::index(views[0]));
    select_calls(history, |port, caller, time| {
        let instances = before.get(port).filter(|_| has_identity(caller) || !joined.has_joined_since(caller, time))?;
        let [old, new] = [instances, after.get(port)?].map(|it| it.list_reach(caller, |_| true));
        let is_denied = !new.is_empty() && (new.iter().min() < old.iter().min() || new.iter().max() < old.iter().max());
        let edges = is_denied.then(|| workloads.get(caller))?.into_iter().flatten().flat_map(|name| {
            instances.services.keys().map(move |kri| (name.clone(), kri.with_section("").to_string()))
        });
        Some(SeenCall { edges: edges.collect(), ..describe_call(port, None, caller, time) })
    })
}

/// The most recent first. A warning opens nothing, so it includes the callers that are only claimed.
fn select_calls(
    mut history: CallerHistory,
    select: impl Fn(&WorkloadPort, &str, UnixSeconds) -> Option<SeenCall>,
) -> Excerpt<SeenCall> {
    accept_claims(&mut history, |_, _| true);
    let mut calls = Vec::new();
    for (port, callers) in &history.ports {
        calls.extend(callers.last_calls.iter().filter_map(|(caller, time)| select(port, caller, *time)));
    }
    calls.sort_by_key(|call| Reverse(call.last_call));
    Excerpt::whole(calls)
}

/// The most recent calls of several lists.
pub fn sort_recent_first(lists: impl IntoIterator<Item = Excerpt<SeenCall>>) -> Excerpt<SeenCall> {
    let mut all = Excerpt::default();
    for list in lists {
        all.total = all.total.saturating_add(list.total);
        all.items.extend(list.items);
    }
    all.items.sort_by_key(|call: &SeenCall| Reverse(call.last_call));
    all.shorten();
    all
}
