//! MeshGatewayRoute.

use model::Labels;
use model::registry::{MESH_HTTP_ROUTE, MESH_TCP_ROUTE};
use serde::Deserialize;
use serde_json::{Value, json};

use super::policies::{add_for_targets, find_targets};
use crate::input::fields::{Moves, decode, get_mut, items_mut, move_all, pascal_case, put, take, take_as};
use crate::input::selectors::TagSelector;
use crate::kinds::destinations;
use crate::kinds::target_ref_policy::only_field;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

const FILTER_FIELDS: Moves<'_> = &[
    ("requestHeader", "requestHeaderModifier"),
    ("responseHeader", "responseHeaderModifier"),
    ("mirror.backend", "requestMirror.backendRef"),
    ("mirror.percentage", "requestMirror.percentage"),
    ("redirect.path.replaceFull", "requestRedirect.path.replaceFullPath"),
    ("redirect.path.replacePrefixMatch", "requestRedirect.path.replacePrefixMatch"),
    ("redirect.scheme", "requestRedirect.scheme"),
    ("redirect.hostname", "requestRedirect.hostname"),
    ("redirect.port", "requestRedirect.port"),
    ("redirect.statusCode", "requestRedirect.statusCode"),
    ("rewrite.replaceFull", "urlRewrite.path.replaceFullPath"),
    ("rewrite.replacePrefixMatch", "urlRewrite.path.replacePrefixMatch"),
    ("rewrite.hostToBackendHostname", "urlRewrite.hostToBackendHostname"),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OldBackend {
    #[serde(default)]
    weight: u32,
    destination: Labels,
}

pub(crate) fn convert_route(job: &mut ResourceJob<'_>) -> Result<()> {
    let inventory = job.inventory;
    let mut spec = job.old.spec.clone();
    let selectors: Vec<TagSelector> = take_as("", &mut spec, "selectors")?;
    let selectors = Vec::from_iter(selectors.into_iter().map(|it| it.tags));
    let (kind, field) =
        if spec["conf"]["tcp"].is_null() { (MESH_HTTP_ROUTE, "conf.http") } else { (MESH_TCP_ROUTE, "conf.tcp") };
    let targets = find_targets(kind, inventory.gateways.iter(), &selectors)?;
    for gateway in inventory.gateways.iter().filter(|it| !it.list_targets(&selectors, |_| true).is_empty()) {
        let mut newer = inventory.list_kind(kind.name).iter().filter(|it| it.is_for_builtin_gateway());
        if let Some(other) = newer.find(|it| it.spec["targetRef"]["name"] == gateway.old.display_name()) {
            return refuse(
                "",
                format!("{other} may have replaced it, but now both would apply: remove it, or write it as a {kind}"),
            );
        }
    }
    let mut item =
        move_all("", spec, &[(&format!("{field}.rules"), "rules"), (&format!("{field}.hostnames"), "hostnames")])?;
    for (i, rule) in items_mut(&mut item, "rules") {
        *rule = convert_rule(job, &format!("{field}.rules[{i}]"), rule.take())?;
    }
    item["targetRef"] = json!({"kind": "Mesh"});
    add_for_targets(job, kind, "", &json!({"to": [item]}), &targets);
    Ok(())
}

fn convert_rule(job: &mut ResourceJob<'_>, field: &str, mut old: Value) -> Result<Value> {
    let backends: Vec<OldBackend> = take_as(field, &mut old, "backends")?;
    let mut rule = move_all(field, old, &[("matches", "matches"), ("filters", "default.filters")])?;
    for (i, wanted) in items_mut(&mut rule, "matches") {
        let moves =
            [("path", "path"), ("method", "method"), ("headers", "headers"), ("queryParameters", "queryParams")];
        *wanted = move_all(&format!("{field}.matches[{i}]"), wanted.take(), &moves)?;
        wanted.get_mut("path").into_iter().for_each(convert_match_type);
        for list in ["headers", "queryParams"] {
            items_mut(wanted, list).for_each(|(_, condition)| convert_match_type(condition));
        }
    }
    for (i, filter) in items_mut(&mut rule, "default.filters") {
        *filter = convert_filter(job, &format!("{field}.filters[{i}]"), filter.take())?;
    }
    let has_weights = backends.iter().any(|it| it.weight > 0);
    let mut references = Vec::new();
    if !has_weights && backends.len() > 1 {
        return refuse(&format!("{field}.backends"), "several backends need weights");
    }
    for (i, backend) in backends.iter().enumerate() {
        let mut reference = destinations::backend(job, &format!("{field}.backends[{i}]"), &backend.destination)?;
        reference["weight"] = has_weights.then_some(backend.weight).into();
        references.push(reference);
    }
    put(&mut rule, "default.backendRefs", Some(references).filter(|it| !it.is_empty()));
    Ok(rule)
}

/// Validation refuses an unknown type.
fn convert_match_type(condition: &mut Value) {
    const TYPES: [(&str, &str); 5] = [
        ("EXACT", "Exact"),
        ("PREFIX", "PathPrefix"),
        ("REGEX", "RegularExpression"),
        ("PRESENT", "Present"),
        ("ABSENT", "Absent"),
    ];
    let old = take(condition, "match").unwrap_or("EXACT".into());
    // A prefix matched whole segments, with or without a last slash.
    if let Some(Value::String(path)) = condition.get_mut("value").filter(|_| old == "PREFIX")
        && path.len() > 1
        && path.ends_with('/')
    {
        path.pop();
    }
    put(condition, "type", TYPES.iter().find(|(name, _)| old == *name).map_or(old, |(_, new)| (*new).into()));
}

fn convert_filter(job: &mut ResourceJob<'_>, field: &str, old: Value) -> Result<Value> {
    let mut filter = move_all(field, old, FILTER_FIELDS)?;
    if let Some(backend) = get_mut(&mut filter, "requestMirror.backendRef") {
        *backend = destinations::backend(job, field, &decode::<OldBackend>(field, backend)?.destination)?;
    }
    for path in ["requestRedirect.path", "urlRewrite.path"] {
        get_mut(&mut filter, path).into_iter().for_each(add_type);
    }
    add_type(&mut filter);
    Ok(filter)
}

/// The type of an object is the name of its only field.
fn add_type(object: &mut Value) {
    let kind = only_field(object).map(|name| pascal_case(&name).replace("Url", "URL"));
    put(object, "type", kind);
}
