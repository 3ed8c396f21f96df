//! The callers that were seen, and would be denied.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api_types::{Excerpt, SeenCall};
use model::Resource;
use model::kinds::mesh_traffic_permission::MeshTrafficPermission;
use traffic::{CallerHistory, WorkloadPort};
use xds::MeshView;

use super::ports::{describe_call, index_ports};

/// Whether a resource is a permission with `allowWithShadowDeny`.
pub fn has_audit_rules(resource: &Resource) -> bool {
    let mut rules = resource.spec::<MeshTrafficPermission>().into_iter().flat_map(|spec| &spec.rules);
    rules.any(|rule| rule.default.allow_with_shadow_deny.is_some())
}

/// The callers that only `allowWithShadowDeny` allows. `services` are identifiers; `None` also selects the ports without a
/// service. `zone` is added to the names of servers.
pub fn list_audited(
    view: &MeshView,
    history: &CallerHistory,
    services: Option<&BTreeSet<String>>,
    zone: Option<&str>,
) -> Excerpt<SeenCall> {
    let mut ports = index_ports(view);
    if let Some(services) = services {
        ports.retain(|_, port| port.services.keys().any(|kri| services.contains(&kri.with_section("").to_string())));
    }
    select_calls(history, zone, |port, caller| {
        ports
            .get(port)
            .is_some_and(|it| it.list_reach(caller, |grant| !grant.is_audit) != it.list_reach(caller, |_| true))
    })
}

/// The callers that are allowed in the first view, and denied in the second.
pub fn list_newly_denied(views: [&MeshView; 2], history: &CallerHistory) -> Excerpt<SeenCall> {
    let [before, after] = views.map(index_ports);
    select_calls(history, None, |port, caller| {
        let [old, new] = [&before, &after]
            .map(|ports| ports.get(port).map(|it| it.list_reach(caller, |_| true)).unwrap_or_default());
        !new.is_empty() && (new.iter().min() < old.iter().min() || new.iter().max() < old.iter().max())
    })
}

fn select_calls(
    history: &CallerHistory,
    zone: Option<&str>,
    is_wanted: impl Fn(&WorkloadPort, &str) -> bool,
) -> Excerpt<SeenCall> {
    let mut calls = Vec::new();
    for (port, callers) in &history.ports {
        let wanted = callers.last_calls.iter().filter(|(caller, _)| is_wanted(port, caller));
        calls.extend(wanted.map(|(caller, time)| describe_call(port, zone, caller, *time)));
    }
    sort_recent_first([Excerpt::whole(calls)])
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
