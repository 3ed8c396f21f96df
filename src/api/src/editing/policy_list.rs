//! `GET /policies/_states`: one list of the policies of all kinds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api_types::{
    Excerpt, NamedResource, PolicyFaultGroup, PolicyState, PolicyStateItem, PolicyStateList, UnappliedStatus,
};
use model::kinds::target_ref::{RefKind, TargetRef};
use model::labels::{DISPLAY_NAME, NAMESPACE, Site, WORKLOAD, ZONE};
use model::{FaultReason, Key, Kind, Resource};
use policy::{Policy, PolicyRole};
use rbac::AccessVerb;

use super::manifest::editable_kind;
use super::policy_state::SelectionCheck;
use crate::inspect::proxies::read_in_effect;
use crate::request::call::Call;
use crate::request::paging;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not list policies";

pub(super) async fn list(call: Call) -> Answer {
    let param = |name| call.query.non_empty(name);
    let offset = paging::offset(&call, TITLE)?;
    let size = paging::size(&call, TITLE)?;
    let wanted = param("state").map(|name| serde_json::from_value::<PolicyState>(name.into())).transpose();
    let wanted = wanted.map_err(|error| Problem::invalid_field(TITLE, "state", error.to_string()))?;
    let kinds: Vec<Kind> = match param("type") {
        Some(name) => vec![editable_kind(name)?],
        None => crate::kinds::served().filter(|kind| kind.is_policy).collect(),
    };
    param("mesh").map_or(Ok(()), |mesh| call.permissions.check_mesh(&AccessVerb::Read, mesh))?;
    // The faults of other meshes are left out, so the state of their policies is unknown.
    let meshes = call.readable_meshes();
    let is_shown =
        |it: &Resource| (it.key.mesh.is_empty() || meshes.contains(&it.key.mesh)) && call.permissions.may_read(it);
    let state = call.state().await?;
    if let Some(mesh) = param("mesh").filter(|mesh| state.get(&Key::global(model::registry::MESH, mesh)).is_none())
        && param("exact").is_none()
    {
        return Err(Problem::mesh_missing(TITLE, mesh));
    }
    let unapplied = crate::status::routes::collect(&call, None).await?;
    let mut faults = BTreeMap::<Key, Vec<&UnappliedStatus>>::new();
    for fault in unapplied.items.iter().chain(&unapplied.warnings) {
        fault.origins.iter().filter_map(NamedResource::key).for_each(|key| faults.entry(key).or_default().push(fault));
    }
    let faults_of = |key: &Key| faults.get(key).map(Vec::as_slice).unwrap_or_default();
    let name = param("name").unwrap_or_default();
    let is_exact = param("exact") == Some("true");
    let matches = |key: &Key| {
        let has_name = if is_exact { *key.name == *name } else { key.name.contains(name) };
        has_name && param("mesh").is_none_or(|mesh| key.mesh.is_empty() || *key.mesh == *mesh)
    };
    // Any policy of its mesh can be the cause of such a rejection.
    let is_unexplained = |it: &&UnappliedStatus| it.reason == FaultReason::RejectedByEnvoy && it.origins.is_empty();
    let in_doubt: BTreeSet<&str> = unapplied.items.iter().filter(is_unexplained).map(|it| it.mesh.as_str()).collect();
    let mut selection = SelectionCheck::new(&state, call.api.inspector.views.settings.trusts_producers);
    let mut counts = BTreeMap::new();
    let mut rows = Vec::new();
    for resource in kinds
        .iter()
        .flat_map(|kind| state.list_kind(*kind))
        .filter(|resource| matches(&resource.key) && is_shown(resource))
    {
        let policy = resource.key.kind.is_policy.then(|| read_in_effect(&state, resource).ok()).flatten();
        let own = policy.map(|policy| selection.state_of(&resource.key.mesh, &policy));
        let of_faults = faults_of(&resource.key).iter().map(|fault| PolicyState::from_fault(fault.reason));
        let is_known = unapplied.is_complete() && !in_doubt.contains(&*resource.key.mesh);
        let best = if is_known { PolicyState::InEffect } else { PolicyState::Unknown };
        let worst = of_faults.chain(own).fold(best, Ord::min);
        *counts.entry(worst).or_default() += 1;
        if wanted.is_none_or(|wanted| wanted == worst) {
            rows.push((worst, resource));
        }
    }
    rows.sort_by_key(|(state, _)| *state);
    let page = rows.iter().skip(offset).take(size);
    let items = page.map(|(state, resource)| item(&call, resource, *state, faults_of(&resource.key))).collect();
    let next =
        Some(offset.saturating_add(size)).filter(|end| *end < rows.len()).map(|end| paging::next_url(&call, end));
    json::bounded_response(&PolicyStateList {
        total: rows.len(),
        items,
        next,
        counts,
        unknown: unapplied.unknown.clone(),
    })
}

fn policy_of(resource: &Arc<Resource>) -> Option<Policy> {
    resource.key.kind.is_policy.then(|| Policy::read(resource).ok()).flatten()
}

fn item(call: &Call, resource: &Arc<Resource>, state: PolicyState, faults: &[&UnappliedStatus]) -> PolicyStateItem {
    let mut groups = BTreeMap::new();
    for &fault in faults {
        let warning = fault.reason.is_warning();
        let message = fault.dataplane.is_empty().then_some(&fault.message);
        let group = groups.entry((warning, fault.reason, &fault.zone, message));
        group.or_insert_with(|| PolicyFaultGroup { first: fault.clone(), count: 0, warning }).count += 1;
    }
    let policy = policy_of(resource);
    let to = policy.as_ref().map(|policy| policy.spec.to.as_slice()).unwrap_or_default();
    PolicyStateItem {
        resource: (&resource.key).into(),
        state,
        target: policy.as_ref().map(|policy| selected_proxies(call, policy)).unwrap_or_default(),
        to: Excerpt::new(to.iter().map(|item| in_words(&item.target_ref, "all services"))),
        modification_time: resource.meta.modification_time.to_string(),
        faults: Excerpt::new(groups.into_values()),
    }
}

/// The top-level target, with the namespace and the zone that the policy is limited to.
fn selected_proxies(call: &Call, policy: &Policy) -> String {
    let is_limited = policy.role != PolicyRole::Producer
        || policy.is_confined && !call.api.inspector.views.settings.trusts_producers;
    let mut words = in_words(&policy.spec.target_ref, "all proxies");
    if let Some(namespace) =
        policy.resource.label(NAMESPACE).filter(|_| is_limited && policy.role != PolicyRole::System)
    {
        words += &format!(" in namespace {namespace}");
    }
    if let Some(zone) = policy.resource.label(ZONE).filter(|_| is_limited && call.settings().site == Site::Global) {
        words += &format!(" in zone {zone}");
    }
    words
}

/// A target such as `backend, version=2, port http`.
fn in_words(target: &TargetRef, all: &str) -> String {
    let label = |(key, value): (&String, &String)| {
        if [DISPLAY_NAME, WORKLOAD].contains(&key.as_str()) { value.clone() } else { format!("{key}={value}") }
    };
    let mut parts: Vec<_> = target.labels.iter().flatten().map(label).collect();
    if parts.is_empty() {
        let is_all = [RefKind::Mesh, RefKind::Dataplane].contains(&target.kind);
        parts.push(if is_all { all.to_owned() } else { format!("every {}", target.kind) });
    }
    parts.extend(target.section().map(|section| format!("port {section}")));
    parts.join(", ")
}
