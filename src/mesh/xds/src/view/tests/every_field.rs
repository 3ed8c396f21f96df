//! Each field of each policy changes the configuration of a proxy, or is reported as unused. The examples are in `every_field.yaml`.

use std::collections::{BTreeMap, BTreeSet};

use model::{Document, FaultReason, Kind, Labels, Violations, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::inspect::to_json;
use crate::proxy_config::ContentHash;
use crate::test_mesh::{World, dataplane, identity, service, trust};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Examples {
    /// The resources that the policies refer to.
    resources: Vec<Value>,
    /// The names of the fields that no proxy needs, each with what uses it instead.
    for_others: BTreeMap<String, String>,
    /// The fields that validation refuses, or that have no content.
    without_example: Vec<String>,
    /// The types of all packed messages of extensions, by the status that Envoy gives the extension.
    extensions: BTreeMap<String, BTreeSet<String>>,
    policies: Vec<Example>,
}

#[derive(Deserialize)]
struct Example {
    kind: String,
    /// The protocols of the ports with which it is tried. Default: `http`.
    protocols: Option<Vec<String>>,
    /// Resources that only this example has.
    #[serde(default)]
    beside: Vec<Value>,
    spec: Value,
}

/// A value that is no object or list.
struct Leaf {
    /// As in messages, such as `spec.to[0].default`.
    path: String,
    /// The same without positions, and without the keys of maps.
    field: String,
    pointer: String,
    /// Another valid value, if there is one.
    other: Option<Value>,
}

fn read_examples() -> Examples {
    let text = include_str!("every_field.yaml");
    serde_json::from_value(model::yaml::read(text).expect("YAML")).expect("examples")
}

fn describe_schema(kind: Kind) -> Value {
    (kind.codec.shape)().expect("a schema").openapi()
}

/// The tests of the crate `policy` cover the fields by which a policy selects proxies and services.
fn is_reference(name: &str) -> bool {
    ["targetRef", "backendRef"].contains(&name)
}

fn list_fields(schema: &Value, field: &str) -> Vec<String> {
    if let Some(items) = schema.get("items") {
        return list_fields(items, field);
    }
    let Some(properties) = schema["properties"].as_object() else { return vec![field.to_owned()] };
    let own = properties.iter().filter(|(name, _)| !is_reference(name));
    own.flat_map(|(name, schema)| list_fields(schema, &format!("{field}.{name}"))).collect()
}

fn list_leaves(value: &Value, schema: &Value, [path, field, pointer]: [&str; 3]) -> Vec<Leaf> {
    match value {
        Value::Array(items) => (items.iter().enumerate())
            .flat_map(|(at, item)| {
                list_leaves(item, &schema["items"], [&format!("{path}[{at}]"), field, &format!("{pointer}/{at}")])
            })
            .collect(),
        Value::Object(fields) => (fields.iter().filter(|(name, _)| !is_reference(name)))
            .flat_map(|(name, value)| {
                let own = &schema["properties"][name];
                let field = if own.is_null() { field.to_owned() } else { format!("{field}.{name}") };
                list_leaves(
                    value,
                    own,
                    [&format!("{path}.{name}"), &field, &format!("{pointer}/{}", name.replace('/', "~1"))],
                )
            })
            .collect(),
        _ => {
            let [path, field, pointer] = [path, field, pointer].map(str::to_owned);
            vec![Leaf { path, field, pointer, other: choose_other(value, schema) }]
        }
    }
}

/// A text with a digit keeps its form, such as that of a duration or an address.
fn choose_other(value: &Value, schema: &Value) -> Option<Value> {
    if let Some(choices) = schema["enum"].as_array() {
        return choices.iter().find(|choice| *choice != value).cloned();
    }
    let Some(text) = value.as_str() else {
        return value.as_bool().map(|it| json!(!it)).or(value.as_i64().map(|it| json!(it + 1)));
    };
    let digit = text.chars().find(|letter| ('1'..='8').contains(letter));
    let with_next = digit.map(|digit| text.replacen(digit, &char::from(digit as u8 + 1).to_string(), 1));
    Some(json!(with_next.unwrap_or_else(|| format!("{text}x"))))
}

/// The sidecar `web`, which calls two services, and the gateway instance `edge`.
fn build_world(protocol: &str, resources: &[Value]) -> World {
    let mut all = [resources, &[identity(), trust("ca")]].concat();
    for (at, name) in ["web", "api1", "api2"].into_iter().enumerate() {
        let mut instance = dataplane(name, &format!("10.0.0.{}", at + 1));
        instance["spec"]["networking"]["inbound"][0]["protocol"] = json!(protocol);
        let mut own = service(name, name, &format!("241.0.0.{}", at + 1));
        own["spec"]["ports"][0]["appProtocol"] = json!(protocol);
        all.extend([instance, own]);
    }
    let mut world = World::new(&all);
    world.metadata_mut("web").system_ca_path = "/ca.pem".to_owned();
    world.metadata_mut("edge").system_ca_path = "/ca.pem".to_owned();
    world
}

fn apply(world: &mut World, kind: &str, spec: &Value) -> Vec<ContentHash> {
    world.put(&json!({"type": kind, "name": "example", "spec": spec}));
    let configs = ["web", "edge"].map(|name| world.config(name).expect("a configuration"));
    configs.iter().flat_map(|config| config.iter()).map(|resource| resource.version).collect()
}

fn validate(kind: Kind, spec: &Value) -> Violations {
    let spec = kind.codec.admit(spec.clone()).expect("a spec");
    (kind.codec.validate)(&Document { mesh: "m", name: "example", labels: &Labels::default(), spec: &spec })
}

#[test]
fn the_examples_set_every_field() {
    let Examples { policies, without_example, .. } = read_examples();
    let mut missing = Vec::new();
    for kind in registry::KINDS.iter().copied().filter(|kind| kind.is_policy) {
        let schema = describe_schema(kind);
        let own = policies.iter().filter(|example| example.kind == kind.name);
        let leaves = own.flat_map(|example| list_leaves(&example.spec, &schema, ["", kind.name, ""]));
        let set = BTreeSet::from_iter(leaves.map(|leaf| leaf.field).chain(without_example.clone()));
        missing.extend(list_fields(&schema, kind.name).into_iter().filter(|field| !set.contains(field)));
    }
    assert!(missing.is_empty(), "no example sets {missing:#?}");
}

#[test]
fn each_field_changes_a_proxy_or_is_reported() {
    let Examples { resources, for_others, policies, .. } = read_examples();
    let mut ignored = Vec::new();
    for Example { kind, protocols, beside, spec } in policies {
        let known = registry::by_name(&kind).expect("a kind");
        let schema = describe_schema(known);
        ignored.extend(validate(known, &spec).into_result().err().map(|why| format!("an invalid {kind}: {why}")));
        for protocol in protocols.unwrap_or_else(|| vec!["http".to_owned()]) {
            let mut world = build_world(&protocol, &[&resources[..], &beside].concat());
            let original = apply(&mut world, &kind, &spec);
            let faults = Vec::from_iter(world.view.unapplied().into_iter().filter(|it| &*it.key.name == "example"));
            assert!(faults.iter().all(|it| it.reason != FaultReason::InvalidResource), "{faults:?}");
            let unused =
                Vec::from_iter(faults.iter().filter_map(|it| Some(it.message.split_once(" has no effect")?.0)));
            for Leaf { path, field, pointer, other } in list_leaves(&spec, &schema, ["spec", "", ""]) {
                let is_known = unused.iter().any(|start| path.starts_with(start))
                    || for_others.keys().any(|name| field.ends_with(&format!(".{name}")));
                let Some(other) = other.filter(|_| !is_known) else { continue };
                let mut changed = spec.clone();
                *changed.pointer_mut(&pointer).expect("the leaf") = other;
                if apply(&mut world, &kind, &changed) == original && validate(known, &changed).is_empty() {
                    ignored.push(format!("{kind} {path} at a port with {protocol}"));
                }
            }
        }
    }
    assert!(ignored.is_empty(), "these fields are ignored in silence: {ignored:#?}");
}

fn list_extensions(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(list_extensions).collect(),
        Value::Object(fields) => {
            let own = value["@type"].as_str().and_then(|url| url.strip_prefix("type.googleapis.com/envoy."));
            own.map(str::to_owned).into_iter().chain(fields.values().flat_map(list_extensions)).collect()
        }
        _ => Vec::new(),
    }
}

/// Look up the status of a new extension in Envoy's `extensions_metadata.yaml`. The manual names those that are not stable.
#[test]
fn proxies_get_only_the_pinned_extensions() {
    let Examples { resources, extensions, policies, .. } = read_examples();
    let mut used = BTreeSet::new();
    for Example { kind, protocols, beside, spec } in policies {
        for protocol in protocols.unwrap_or_else(|| vec!["http".to_owned()]) {
            let mut world = build_world(&protocol, &[&resources[..], &beside].concat());
            apply(&mut world, &kind, &spec);
            for name in ["web", "edge"] {
                used.extend(list_extensions(&json!(to_json(&world.config(name).unwrap()).unwrap())));
            }
        }
    }
    assert_eq!(used, BTreeSet::from_iter(extensions.into_values().flatten()));
}
