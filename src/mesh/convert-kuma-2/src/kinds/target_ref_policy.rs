//! Policies with a `targetRef`. They are edited in place, so validation finds the fields that no step has converted.

use model::labels::NAMESPACE;
use model::{Kind, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use super::traffic_route::any_request;
use super::{destinations, proxy_patch, resilience, selector_policy, telemetry};
use crate::input::callers::{CallerSet, RuleEffect};
use crate::input::fields::{get_mut, items, items_mut, pascal_case, put, take, take_as};
use crate::input::selectors::{Configured, OldRank, OldRef, OldRefKind, ProxyTarget};
use crate::input::tags::ClusterTag;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct FromItem {
    target_ref: Value,
    default: Value,
}

pub(crate) fn convert(job: &mut ResourceJob<'_>, kind: Kind) -> Result<()> {
    let old = job.old;
    let Some(top) = job.top_reference()? else { return Ok(()) };
    let mut spec = old.spec.clone();
    let rules = convert_items(job, &mut spec)?;
    if kind == registry::MESH_HTTP_ROUTE {
        route_other_requests(job, &mut spec);
    } else if kind == registry::MESH_PROXY_PATCH {
        proxy_patch::check_matches(
            job,
            "spec.default.appendModifications",
            items(&spec["default"]["appendModifications"]),
        )?;
    } else if kind == registry::MESH_PASSTHROUGH && spec["default"]["passthroughMode"].is_null() {
        return refuse(
            "spec.default.passthroughMode",
            "must be set, or else the policy inherits All from the default MeshPassthrough",
        );
    }
    if !rules.is_empty() && items(&spec["to"]).is_empty() {
        spec["rules"] = rules.into();
    } else if !rules.is_empty() {
        add(job, kind, &top, "-inbound", json!({"rules": rules}))?;
    }
    add(job, kind, &top, "", spec)
}

/// Converts the items of a spec. Removes `from`, and returns the rules that replace it.
pub(super) fn convert_items(job: &mut ResourceJob<'_>, spec: &mut Value) -> Result<Vec<Value>> {
    let mut rules = rules_of_from(job, take_as("spec", spec, "from")?)?;
    if !rules.is_empty() && spec.get("rules").is_some() {
        return refuse("spec.from", "cannot be combined with rules: move its items there");
    }
    for (i, item) in items_mut(spec, "to") {
        to_item(job, &format!("spec.to[{i}]"), item)?;
    }
    for (i, rule) in items_mut(spec, "rules").chain(rules.iter_mut().enumerate()) {
        conf(job, &format!("spec.rules[{i}]"), rule)?;
    }
    conf(job, "spec", spec)?;
    Ok(rules)
}

fn add(job: &mut ResourceJob<'_>, kind: Kind, top: &OldRef, suffix: &str, mut spec: Value) -> Result<()> {
    let old = job.old;
    let part = if spec.get("rules").is_some() { Configured::Inbounds } else { Configured::WholeProxy };
    spec["targetRef"] = match ProxyTarget::from_reference(job.inventory, old, top, part)?.reference() {
        Value::Null if top.kind != OldRefKind::Mesh => json!({"kind": "Dataplane"}),
        Value::Null if old.spec.get("targetRef").is_some() => json!({"kind": "Mesh"}),
        reference => reference,
    };
    job.add(kind, &format!("{}{suffix}", old.name), spec).old_rank = OldRank::from_reference(old, top);
    Ok(())
}

fn rules_of_from(job: &mut ResourceJob<'_>, from: Vec<FromItem>) -> Result<Vec<Value>> {
    let old = job.old;
    let mut rules = Vec::new();
    let mut earlier = Vec::<CallerSet>::new();
    for (i, item) in from.into_iter().enumerate() {
        let field = format!("spec.from[{i}]");
        let callers = job.read_callers(&field, RuleEffect::Other).read_reference(old, &item.target_ref)?;
        if callers.iter().any(|set| earlier.iter().any(|other| set != other && set.covers(other))) {
            return refuse(
                &field,
                "overrode an earlier item for fewer clients, which would now win: reorder or merge them",
            );
        }
        rules.push(json!({"matches": selector_policy::matches(job, &field, &callers)?, "default": item.default}));
        earlier.extend(callers);
    }
    Ok(rules)
}

fn to_item(job: &mut ResourceJob<'_>, field: &str, item: &mut Value) -> Result<()> {
    if let Some(value) = item.get_mut("targetRef") {
        let old = job.old;
        let field = format!("{field}.targetRef");
        let reference = OldRef::read(old, &field, value)?;
        if is_by_tags(job, &reference) {
            *value = destinations::target(job.inventory, &field, &reference.selected_tags(&field)?)?;
            if old.is_namespaced
                && reference.kind != OldRefKind::Mesh
                && value["labels"][NAMESPACE].as_str() != old.namespace.as_deref()
            {
                job.warn(&field, "the service is not in the namespace of the policy, which therefore applies only to clients in its own namespace");
            }
        } else {
            use_labels(job, &reference, value);
        }
    }
    for (i, rule) in items_mut(item, "rules") {
        for (j, reference) in items_mut(rule, "default.backendRefs") {
            backend(job, &format!("{field}.rules[{i}].default.backendRefs[{j}]"), reference)?;
        }
        for (j, filter) in items_mut(rule, "default.filters") {
            if let Some(reference) = get_mut(filter, "requestMirror.backendRef") {
                backend(job, &format!("{field}.rules[{i}].default.filters[{j}].requestMirror.backendRef"), reference)?;
            }
        }
    }
    conf(job, field, item)
}

/// The name in a reference of the kind MeshService was either a service tag or the name of a resource.
fn is_by_tags(job: &ResourceJob<'_>, reference: &OldRef) -> bool {
    let is_tag = |name: &String| {
        ClusterTag::parse(name).is_some() || job.inventory.is_external(name) || job.inventory.services.contains_key(name)
            // The system namespace has no services of the mesh.
            || job.old.namespace.is_some() && !job.old.is_namespaced
    };
    let has_only_name = reference.namespace.is_none() && reference.section_name.is_none();
    reference.proxy_types.is_empty()
        && (matches!(reference.kind, OldRefKind::Mesh | OldRefKind::MeshSubset | OldRefKind::MeshServiceSubset)
            || reference.kind == OldRefKind::MeshService
                && has_only_name
                && reference.name.as_ref().is_some_and(is_tag))
}

fn use_labels(job: &ResourceJob<'_>, reference: &OldRef, value: &mut Value) {
    for name in ["name", "namespace", "mesh"] {
        take(value, name);
    }
    put(value, "labels", json!(reference.selected_labels(job.old)));
}

fn backend(job: &mut ResourceJob<'_>, field: &str, value: &mut Value) -> Result<()> {
    let kept = ["weight", "port"].map(|name| (name, take(value, name)));
    let reference = OldRef::read(job.old, field, value)?;
    if is_by_tags(job, &reference) {
        *value = destinations::backend(job, field, &reference.selected_tags(field)?)?;
    } else {
        use_labels(job, &reference, value);
    }
    for (name, kept) in kept.into_iter().filter(|(_, kept)| kept.is_some()) {
        put(value, name, kept);
    }
    Ok(())
}

/// Converts the fields that have moved within the `default` of an item.
fn conf(job: &mut ResourceJob<'_>, field: &str, item: &mut Value) -> Result<()> {
    let Some(conf) = item.get_mut("default") else { return Ok(()) };
    for (i, backend) in items_mut(conf, "backends") {
        // Before 2.3, backends and formats had no `type`.
        if let Some(name) = only_field(backend) {
            if let Some(format) = get_mut(backend, &format!("{name}.format"))
                && let Some(name) = only_field(format)
            {
                put(format, "type", pascal_case(&name));
            }
            put(backend, "type", pascal_case(&name));
        }
        telemetry::open_telemetry(job, &format!("{field}.default.backends[{i}]"), backend)?;
    }
    if job.old.kind == "MeshHealthCheck" {
        resilience::remove_panic_threshold(job, &format!("{field}.default"), conf)?;
    }
    for path in ["loadBalancer.ringHash", "loadBalancer.maglev"] {
        if conf["hashPolicies"].is_null()
            && let Some(policies) = get_mut(conf, path).and_then(|balancer| take(balancer, "hashPolicies"))
        {
            put(conf, "hashPolicies", policies);
        }
    }
    Ok(())
}

pub(super) fn only_field(object: &Value) -> Option<String> {
    object.as_object().filter(|fields| fields.len() == 1)?.keys().find(|name| *name != "type").cloned()
}

/// Requests that matched no rule went to the service. Now they get 404.
fn route_other_requests(job: &mut ResourceJob<'_>, spec: &mut Value) {
    fn matches_of(item: &Value) -> impl Iterator<Item = &Value> {
        items(&item["rules"]).iter().flat_map(|rule| items(&rule["matches"]))
    }
    // The rules of all routes for a destination are merged.
    let all = job.inventory.list_kind("MeshHTTPRoute").iter().flat_map(|route| items(&route.spec["to"]));
    let has_regex = all.flat_map(matches_of).any(|one| one["path"]["type"] == "RegularExpression");
    for (i, item) in items_mut(spec, "to") {
        if !matches_of(item).any(|one| *one == any_request(false) || *one == any_request(true))
            && let Some(Value::Array(rules)) = item.get_mut("rules")
        {
            rules.push(json!({"matches": [any_request(has_regex)], "default": {}}));
            job.warn(&format!("spec.to[{i}].rules"), "has a new rule for all other requests, which would now get 404");
        }
    }
}
