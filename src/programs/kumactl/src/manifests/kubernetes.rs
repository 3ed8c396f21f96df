//! Kubernetes objects, and their form in the REST API.

use anyhow::{Context, Result, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use model::crd::{self, API_VERSION, KEPT_AS_ANNOTATIONS};
use model::input::{Successors, kind_hint, unknown_keys, unknown_object_fields};
use model::{Form, Kind, Labels, Scope, labels, registry};
use serde::Deserialize;
use serde_json::{Value, json};

/// The default namespace of the control plane. Policies in it apply to the whole mesh.
pub(crate) const SYSTEM_NAMESPACE: &str = "kuma-system";

/// The REST document of a custom resource or of one of Kuma's Secrets.
pub(super) fn to_rest(object: &Value) -> Result<Value> {
    let is_secret = object["apiVersion"] == "v1" && object["kind"] == "Secret";
    let (kind, spec) = if is_secret { secret(object)? } else { custom_resource(object)? };
    let metadata = &object["metadata"];
    let map = |name: &str| {
        Option::<Labels>::deserialize(&metadata[name])
            .map(Option::unwrap_or_default)
            .with_context(|| format!("metadata.{name}"))
    };
    let mut own = map("labels")?;
    let annotations = map("annotations")?;
    let mesh = object["mesh"].as_str().or(own.get(labels::MESH).map(String::as_str)).unwrap_or("default").to_owned();
    if annotations.get(labels::MESH).is_some_and(|annotated| *annotated != mesh) {
        bail!("metadata.annotations: {} has no effect as an annotation: set it as a label", labels::MESH);
    }
    own.extend(annotations.into_iter().filter(|(key, _)| KEPT_AS_ANNOTATIONS.contains(&key.as_str())));
    // The control plane that stores the resource computes these.
    own.retain(|key, _| ![labels::ENV, labels::NAMESPACE, labels::DISPLAY_NAME].contains(&key.as_str()));
    let mut document = if kind.form == Form::Proto { spec } else { json!({"spec": spec}) };
    document["type"] = kind.name.into();
    document["name"] = metadata["name"].as_str().context("metadata.name: expected a string")?.into();
    document["labels"] = json!(own);
    if kind.scope == Scope::Mesh {
        document["mesh"] = mesh.into();
    }
    if let Some(time) = metadata["creationTimestamp"].as_str().filter(|_| kind == registry::MESH) {
        document["creationTime"] = time.into();
    }
    Ok(document)
}

fn custom_resource(object: &Value) -> Result<(Kind, Value)> {
    let version = &object["apiVersion"];
    let name = object["kind"].as_str().unwrap_or_default();
    ensure!(*version == API_VERSION, "apiVersion: expected {API_VERSION}, got {version}");
    ensure!(name != crd::CONTAINER_PATCH, "kind: a {name} exists only on Kubernetes: use kubectl");
    let kind = registry::by_name(name).with_context(|| format!("kind: unknown kind {name:?}{}", kind_hint(name)))?;
    unknown_object_fields(name, object).into_result()?;
    match &object["spec"] {
        Value::Null => Ok((kind, json!({}))),
        spec @ Value::Object(_) => Ok((kind, spec.clone())),
        _ => bail!("spec: expected an object"),
    }
}

fn secret(object: &Value) -> Result<(Kind, Value)> {
    let kind = match object["type"].as_str() {
        Some("system.kuma.io/secret") => registry::SECRET,
        Some("system.kuma.io/global-secret") => registry::GLOBAL_SECRET,
        _ => bail!("type: expected system.kuma.io/secret or system.kuma.io/global-secret"),
    };
    let known = json!({"apiVersion": "", "kind": "", "metadata": {}, "type": "", "data": {"value": ""}, "stringData": {"value": ""}});
    unknown_keys(object, &known, Successors(&[])).into_result()?;
    unknown_object_fields(kind.name, &json!({"metadata": object["metadata"]})).into_result()?;
    let data = match object["stringData"].get("value") {
        Some(text) => BASE64_STANDARD.encode(text.as_str().context("stringData.value: expected a string")?),
        None => object["data"]["value"].as_str().context("data.value: expected a string")?.to_owned(),
    };
    Ok((kind, json!({"data": data})))
}
