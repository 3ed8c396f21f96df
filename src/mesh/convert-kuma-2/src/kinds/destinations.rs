//! Converts references to services: items of `to`, backends of routes, and outbounds.

use model::labels::{DISPLAY_NAME, NAMESPACE, ZONE};
use model::{Labels, registry};
use serde_json::{Value, json};

use crate::input::fields::without_nulls;
use crate::input::inventory::Inventory;
use crate::input::selectors::{Configured, ProxyTarget};
use crate::input::tags::{ClusterTag, SERVICE, without_any_service};
use crate::output::job::ResourceJob;
use crate::report::{Result, refuse};

/// The kind and the labels of the service with this tag, and its port if the tag has one.
pub(super) fn service(inventory: &Inventory<'_>, field: &str, tag: &str) -> Result<Value> {
    if inventory.is_external(tag) {
        return Ok(json!({"kind": "MeshExternalService", "labels": {DISPLAY_NAME: tag}}));
    }
    let Some(ClusterTag { name, namespace, port }) = ClusterTag::parse(tag) else {
        inventory.check_workload(field, tag)?;
        return Ok(json!({"kind": "MeshService", "labels": {DISPLAY_NAME: tag}}));
    };
    Ok(json!({"kind": "MeshService", "labels": {DISPLAY_NAME: name, NAMESPACE: namespace}, "port": port}))
}

/// The `targetRef` of an item of `to`.
pub(super) fn target(inventory: &Inventory<'_>, field: &str, tags: &Labels) -> Result<Value> {
    let mut tags = without_any_service(tags);
    let tag = tags.remove(SERVICE);
    if let Some(key) = tags.keys().next() {
        return refuse(
            field,
            format!(
                "a destination cannot be selected by the tag {key}: select the whole service, or a MeshService of your own"
            ),
        );
    }
    let Some(tag) = tag else { return Ok(json!({"kind": "Mesh"})) };
    let mut reference = service(inventory, field, &tag)?;
    if !reference["port"].take().is_null() {
        reference["sectionName"] = inventory.port(field, &tag)?["name"].clone();
    }
    Ok(reference)
}

/// A `backendRef` for the instances with these tags. It adds a MeshService if they are a subset of their service.
pub(super) fn backend(job: &mut ResourceJob<'_>, field: &str, tags: &Labels) -> Result<Value> {
    let inventory = job.inventory;
    let Some(tag) = tags.get(SERVICE) else { return refuse(field, format!("the tag {SERVICE} is missing")) };
    let mut reference = service(inventory, field, tag)?;
    if reference["port"].is_null() && !inventory.is_external(tag) {
        reference["port"] = inventory.port(field, tag)?["port"].clone();
    }
    if tags.len() == 1 {
        return Ok(reference);
    }
    if tags.contains_key(ZONE) {
        return refuse(
            field,
            format!("a MeshService has the instances of one zone: write a backendRef with the label {ZONE}"),
        );
    }
    let cluster_tag = ClusterTag::parse(tag);
    if cluster_tag.is_some() != job.old.is_object {
        return refuse(
            field,
            "the subset needs a MeshService in the zone of its instances: create it there, and write a backendRef to it",
        );
    }
    let selector = ProxyTarget::from_tags(inventory, field, tags, Configured::WholeProxy)?.labels;
    let values = tags.iter().filter(|(key, _)| *key != SERVICE).map(|(_, value)| value.as_str());
    let parts: Vec<_> = reference["labels"][DISPLAY_NAME].as_str().into_iter().chain(values).collect();
    let mut name = parts.join("-").to_lowercase().replace(['.', '_'], "-");
    while inventory.services.keys().any(|other| other.split('_').next() == Some(&name)) {
        name.push_str("-subset");
    }
    let spec = without_nulls(
        json!({"selector": {"dataplaneLabels": {"matchLabels": selector}}, "ports": [inventory.port(field, tag)?]}),
    );
    reference["labels"][DISPLAY_NAME] = match job.drafts.iter().find(|draft| draft.spec == spec) {
        Some(draft) => json!(draft.name),
        None => {
            let draft = job.add(registry::MESH_SERVICE, &name, spec);
            draft.namespace = cluster_tag.map(|tag| tag.namespace.to_owned());
            draft.labels.retain(|key, _| key == model::labels::ORIGIN);
            json!(draft.name)
        }
    };
    Ok(reference)
}
