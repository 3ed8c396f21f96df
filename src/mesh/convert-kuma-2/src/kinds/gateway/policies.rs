//! Routes and policies with a `targetRef` that applied only to gateways.

use model::registry::{MESH_FAULT_INJECTION, MESH_HTTP_ROUTE, MESH_PROXY_PATCH, MESH_RATE_LIMIT, MESH_TIMEOUT, ROUTES};
use model::{Kind, Labels};
use serde_json::{Value, json};

use crate::input::fields::{items, take};
use crate::input::gateways::KnownGateway;
use crate::input::selectors::{OldRank, OldRef, OldRefKind};
use crate::kinds::target_ref_policy::convert_items;
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

/// Their `to` applied to the clients of gateways, as their `rules` do now.
const CLIENT_KINDS: [Kind; 2] = [MESH_RATE_LIMIT, MESH_FAULT_INJECTION];

/// Whether a policy names a MeshGateway, or is for all built-in gateways and no other proxies.
pub(crate) fn is_only_for_gateways(job: &ResourceJob<'_>, kind: Kind) -> bool {
    let spec = &job.old.spec;
    let inventory = job.inventory;
    let top = &spec["targetRef"];
    let has_only_to = spec.get("from").or(spec.get("rules")).is_none();
    let is_for_all = match top.get("proxyTypes") {
        Some(types) => *types == json!(["Gateway"]) && !inventory.proxies.iter().any(|it| it.is_gateway),
        None => CLIENT_KINDS.contains(&kind) && has_only_to,
    };
    top["kind"] == "MeshGateway"
        || (top.is_null() || top["kind"] == "Mesh") && is_for_all && !inventory.gateways.is_empty()
}

pub(crate) fn convert_policy(job: &mut ResourceJob<'_>, kind: Kind) -> Result<()> {
    let old = job.old;
    let mut spec = job.old.spec.clone();
    let mut top = OldRef::read(old, "spec.targetRef", &spec["targetRef"])?;
    if !top.labels.is_empty() {
        job.add_successor(kind, spec).old_rank = OldRank::from_reference(old, &top);
        return Ok(());
    }
    if kind == MESH_PROXY_PATCH || top.section_name.is_some() {
        return refuse(
            "",
            "listeners and routes of gateways have other names now: edit it, and select the MeshGateway by the label kuma.io/display-name",
        );
    }
    if top.kind == OldRefKind::Mesh {
        job.warn(
            "spec.targetRef",
            "now names each gateway of the input, and takes precedence over policies for the whole mesh",
        );
    }
    let mut rules = convert_items(job, &mut spec)?;
    rules.extend_from_slice(items(&take(&mut spec, "rules").unwrap_or_default()));
    if CLIENT_KINDS.contains(&kind) {
        for item in items(&take(&mut spec, "to").unwrap_or_default()) {
            let mut rule = item.clone();
            if take(&mut rule, "targetRef").is_none_or(|target| target["kind"] != "Mesh") {
                return refuse("spec.to", "applies to a whole listener: use the kind Mesh");
            }
            rules.push(rule);
        }
    } else if kind == MESH_TIMEOUT && !std::mem::take(&mut rules).is_empty() {
        job.warn(
            "",
            "its timeouts for clients are left out: gateways have their own, which a MeshProxyPatch can change",
        );
    }
    let gateways = job
        .inventory
        .gateways
        .iter()
        .filter(|it| top.kind == OldRefKind::Mesh || top.name.as_deref() == Some(it.old.display_name()));
    let targets = find_targets(kind, gateways, std::slice::from_ref(&top.tags))?;
    take(&mut spec, "targetRef");
    let mut parts = vec![spec, json!({"rules": rules})];
    parts.retain(|part| *part != json!({}) && *part != json!({"rules": []}));
    top.section_name = (!top.tags.is_empty()).then(String::new);
    for (spec, suffix) in parts.iter().zip(["", "-inbound"]) {
        add_for_targets(job, kind, suffix, spec, &targets);
    }
    job.drafts.iter_mut().for_each(|draft| draft.old_rank = OldRank::from_reference(old, &top));
    Ok(())
}

/// See [`KnownGateway::list_targets`].
pub(super) fn find_targets<'a>(
    kind: Kind,
    gateways: impl Iterator<Item = &'a KnownGateway<'a>>,
    selectors: &[Labels],
) -> Result<Vec<(String, Value)>> {
    let is_route = ROUTES.contains(&kind);
    let targets =
        gateways.flat_map(|it| it.list_targets(selectors, |it| !is_route || it.is_http == (kind == MESH_HTTP_ROUTE)));
    let targets = Vec::from_iter(targets);
    if targets.is_empty() {
        return refuse(
            "",
            "it selects no listener: add its MeshGateway to the input, or correct the name and the tags",
        );
    }
    Ok(targets)
}

pub(super) fn add_for_targets(
    job: &mut ResourceJob<'_>,
    kind: Kind,
    suffix: &str,
    spec: &Value,
    targets: &[(String, Value)],
) {
    for (listener, target) in targets {
        let mut spec = spec.clone();
        spec["targetRef"] = target.clone();
        job.add(kind, &format!("{}{listener}{suffix}", job.old.name), spec);
    }
}
