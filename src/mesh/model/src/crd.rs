//! Kinds as Kubernetes stores them: one CustomResourceDefinition a kind.
//!
//! Names, scopes and the place of fields are those of Kuma 3.0. Only policies and rollouts have a status subresource, which Kuma's lack.

use serde_json::{Value, json};

use crate::descriptor::{Form, Kind};
use crate::kinds::dataplane::Dataplane;
use crate::labels;
use crate::registry::{self, KINDS};
use crate::resource::Spec;
use crate::schema::{self, Schema};

/// The API group of all definitions.
pub const GROUP: &str = "kuma.io";
/// Their only version.
pub const VERSION: &str = "v1alpha1";
/// The `apiVersion` of an object: [`GROUP`] and [`VERSION`].
pub const API_VERSION: &str = "kuma.io/v1alpha1";
/// The kind that changes the containers of the sidecar injector. Only Kubernetes has it.
pub const CONTAINER_PATCH: &str = "ContainerPatch";

/// Labels that objects have as annotations, because their values may be longer than labels of Kubernetes.
pub const KEPT_AS_ANNOTATIONS: [&str; 3] = [labels::DISPLAY_NAME, labels::SERVICE_ACCOUNT, labels::WORKLOAD];

/// The annotation with the [`Registration`](crate::kinds::dataplane::Registration) of a Dataplane, as JSON. Kuma's CRD has no
/// status that could hold it.
pub const REGISTRATION: &str = "kuma.io/registration";

/// A custom resource, as `kubectl` takes it.
pub fn build_object(kind: &str, metadata: &Value, spec: &impl serde::Serialize) -> Value {
    json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec})
}

/// Where the API server has the objects of a kind: in a namespace, or in all when `namespace` is empty.
pub fn path(kind: Kind, namespace: &str) -> String {
    let plural = plural(kind);
    if namespace.is_empty() {
        format!("/apis/{GROUP}/{VERSION}/{plural}")
    } else {
        format!("/apis/{GROUP}/{VERSION}/namespaces/{namespace}/{plural}")
    }
}

/// Whether a resource decides where requests between zones and to external services go, and who gets the keys for them. Such objects
/// belong into the system namespace.
pub fn concerns_zone(kind: Kind, spec: &Spec) -> bool {
    kind == registry::MESH_ZONE_ADDRESS || spec.get::<Dataplane>().is_some_and(Dataplane::is_zone_proxy)
}

/// Whether objects of a kind are in a namespace.
pub fn is_namespaced(kind: Kind) -> bool {
    kind.form == Form::Spec || [registry::DATAPLANE, registry::DATAPLANE_INSIGHT].contains(&kind)
}

/// Whether a name in a zone on Kubernetes ends with a namespace. The resources of machines have none.
pub fn has_namespace(name: &str) -> bool {
    name.contains('.')
}

/// Whether objects of a kind have the condition `Ready`, and with it a status subresource.
pub fn has_ready_condition(kind: Kind) -> bool {
    kind.is_policy || kind == registry::MESH_ROLLOUT
}

/// The name of a kind in paths of the Kubernetes API and in access rules.
pub fn plural(kind: Kind) -> String {
    kind.path.replace('-', "")
}

/// The kinds that are stored as objects of their own. Secrets and internal settings are stored as Secrets and
/// ConfigMaps.
pub fn kinds() -> impl Iterator<Item = Kind> {
    let of_kubernetes = [registry::SECRET, registry::GLOBAL_SECRET, registry::CONFIG];
    KINDS.iter().copied().filter(move |kind| !of_kubernetes.contains(kind))
}

/// The definitions of all kinds, sorted by name.
pub fn definitions() -> Vec<Value> {
    let mut definitions: Vec<_> = kinds().map(definition).collect();
    definitions.push(container_patches());
    definitions.sort_by(|a, b| a["metadata"]["name"].as_str().cmp(&b["metadata"]["name"].as_str()));
    definitions
}

fn definition(kind: Kind) -> Value {
    let anything = || json!({"x-kubernetes-preserve-unknown-fields": true});
    let mut fields = json!({});
    match kind.form {
        Form::Proto => {
            fields["mesh"] = json!({"type": "string", "description": "The mesh of the resource."});
            let payload = if kind == registry::DATAPLANE_INSIGHT { "status" } else { "spec" };
            fields[payload] = anything();
        }
        Form::Spec => {
            fields["spec"] = (kind.codec.shape)().map_or_else(anything, Schema::openapi);
            if has_ready_condition(kind) {
                fields["status"] = policy_status_schema();
            } else if kind.has_status {
                fields["status"] = anything();
            }
        }
    }
    let columns: &[_] = if kind.is_policy {
        &[
            ("TargetRef Kind", ".spec.targetRef.kind"),
            ("Ready", r#".status.conditions[?(@.type=="Ready")].status"#),
            ("Reason", r#".status.conditions[?(@.type=="Ready")].reason"#),
        ]
    } else if kind == registry::MESH_ROLLOUT {
        &[("Phase", ".status.phase"), ("Message", ".status.message")]
    } else if kind.is_destination {
        &[("Hostname", ".status.addresses[0].hostname")]
    } else {
        &[]
    };
    let names = Names { kind: kind.name, plural: &plural(kind), short: kind.short };
    let mut definition = object(&names, is_namespaced(kind), &fields, columns);
    if has_ready_condition(kind) {
        // Without it, each write of the status would be a new generation.
        definition["spec"]["versions"][0]["subresources"] = json!({"status": {}});
    }
    definition
}

/// Flux takes an object without `observedGeneration` for ready, so a new policy has one that matches no generation.
fn policy_status_schema() -> Value {
    json!({
        "type": "object",
        "description": "The condition Ready says whether the policy is in effect.",
        "default": {"observedGeneration": -1},
        "properties": {"observedGeneration": {"type": "integer", "format": "int64"}},
        "x-kubernetes-preserve-unknown-fields": true,
    })
}

/// The schema of the spec of a ContainerPatch.
pub(crate) fn container_patch_schema() -> Schema {
    let block = || {
        let operations = schema::choice(&["add", "remove", "replace", "move", "copy"]);
        let fields =
            [("op", operations), ("path", schema::string()), ("from", schema::string()), ("value", schema::string())];
        schema::array(schema::object(fields).required(&["op", "path"]))
    };
    schema::object([("sidecarPatch", block()), ("initPatch", block())])
}

fn container_patches() -> Value {
    let spec = container_patch_schema().openapi();
    let fields = json!({"mesh": {"type": "string"}, "spec": spec});
    object(&Names { kind: CONTAINER_PATCH, plural: "containerpatches", short: "" }, true, &fields, &[])
}

struct Names<'a> {
    kind: &'a str,
    plural: &'a str,
    /// Empty when there is none.
    short: &'a str,
}

fn object(names: &Names<'_>, is_namespaced: bool, fields: &Value, columns: &[(&str, &str)]) -> Value {
    let Names { kind, plural, short } = names;
    let mut properties = json!({
        "apiVersion": {"type": "string"},
        "kind": {"type": "string"},
        "metadata": {"type": "object"},
    });
    for (name, schema) in fields.as_object().into_iter().flatten() {
        properties[name] = schema.clone();
    }
    let mut version = json!({
        "name": VERSION,
        "served": true,
        "storage": true,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": properties, "x-kubernetes-preserve-unknown-fields": true}},
    });
    if !columns.is_empty() {
        version["additionalPrinterColumns"] =
            columns.iter().map(|(name, path)| json!({"name": name, "jsonPath": path, "type": "string"})).collect();
    }
    let mut definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{GROUP}")},
        "spec": {
            "group": GROUP,
            "scope": if is_namespaced { "Namespaced" } else { "Cluster" },
            "names": {
                "kind": kind,
                "listKind": format!("{kind}List"),
                "plural": plural,
                "singular": kind.to_lowercase(),
                "categories": ["kuma"],
            },
            "versions": [version],
        },
    });
    if !short.is_empty() {
        definition["spec"]["names"]["shortNames"] = json!([short]);
    }
    definition
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_kind_has_one_definition_with_a_structural_schema() {
        let definitions = definitions();
        let names: BTreeSet<_> = definitions.iter().map(|d| d["metadata"]["name"].as_str().unwrap()).collect();
        assert_eq!((definitions.len(), names.len()), (41, 41));
        assert!(names.contains("meshtlses.kuma.io") && names.contains("dataplaneinsights.kuma.io"));
        for definition in &definitions {
            let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
            assert_structural(schema, &definition["metadata"]["name"]);
        }
    }

    /// Kubernetes refuses a definition that has a field without a type.
    fn assert_structural(schema: &Value, at: &Value) {
        let is_typed = schema["type"].is_string()
            || schema["x-kubernetes-int-or-string"] == true
            || schema["x-kubernetes-preserve-unknown-fields"] == true;
        assert!(is_typed, "{at}: {schema}");
        let inner = schema["properties"].as_object().into_iter().flat_map(|fields| fields.values());
        for schema in inner.chain(schema.get("items")).chain(schema.get("additionalProperties")) {
            assert_structural(schema, at);
        }
    }

    #[test]
    fn insights_and_meshes_are_where_kuma_has_them() {
        let of = |name: &str| definitions().into_iter().find(|d| d["spec"]["names"]["kind"] == name).unwrap();
        let fields = |name: &str| {
            let properties = &of(name)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
            properties.as_object().unwrap().keys().cloned().collect::<Vec<_>>().join(" ")
        };
        assert_eq!(fields("DataplaneInsight"), "apiVersion kind mesh metadata status");
        assert_eq!(fields("MeshTimeout"), "apiVersion kind metadata spec status");
        assert_eq!(fields("MeshService"), "apiVersion kind metadata spec status");
        assert_eq!(
            (&of("Mesh")["spec"]["scope"], &of("Dataplane")["spec"]["scope"]),
            (&json!("Cluster"), &json!("Namespaced"))
        );
    }
}
