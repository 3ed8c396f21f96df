//! The JSON Schemas of request and response bodies.

use model::{Form, Kind, Labels, Scope, registry};
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::operation::{Payload, SchemaFn};

/// The named schemas of the document. They are added when a body refers to them.
pub(super) struct NamedSchemas {
    responses: SchemaGenerator,
    kinds: Map<String, Value>,
}

impl NamedSchemas {
    pub(super) fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12().for_serialize();
        settings.definitions_path = "/components/schemas".into();
        Self { responses: settings.into_generator(), kinds: Map::new() }
    }

    /// The schema of a response, or of a resource in a request.
    pub(super) fn describe(&mut self, payload: Payload) -> Value {
        match payload {
            Payload::Json(schema) | Payload::Events(schema) => {
                let mut schema = schema(&mut self.responses);
                schema.ensure_object();
                standard(schema.to_value())
            }
            Payload::Text => json!({"type": "string"}),
            Payload::Binary => json!({"type": "string", "format": "binary"}),
            Payload::Input(kind) => {
                self.named(format!("{kind}Input"), |all| all.with_spec(kind, names(kind, kind.name)))
            }
            Payload::Resource(kind) => self.named(kind.name.to_owned(), |all| {
                let mut schema = all.with_spec(kind, metadata(kind, kind.name));
                if kind.form == Form::Spec && kind.has_status {
                    require(&mut schema, "status", inline(kind.codec.describe_status));
                }
                schema
            }),
            Payload::AnyResource => {
                let kinds = registry::KINDS.iter().filter(|kind| !kind.short.is_empty());
                json!({"oneOf": kinds.map(|kind| self.describe(Payload::Resource(*kind))).collect::<Value>()})
            }
            Payload::Overview(kind) => self.named(kind.overview.to_owned(), |all| {
                let mut schema = metadata(kind, kind.overview);
                let field = kind.name.to_lowercase();
                require(&mut schema, &field, all.spec(kind));
                if let Some(insight) = registry::by_name(kind.insight) {
                    schema["properties"][format!("{field}Insight")] = all.spec(insight);
                }
                schema
            }),
            Payload::Page(kind) => {
                self.named(format!("{kind}List"), |all| page(&all.describe(Payload::Resource(kind))))
            }
            Payload::OverviewPage(kind) => {
                self.named(format!("{}List", kind.overview), |all| page(&all.describe(Payload::Overview(kind))))
            }
        }
    }

    /// The value of `components.schemas`.
    pub(super) fn finish(mut self) -> Map<String, Value> {
        for (name, schema) in self.responses.take_definitions(false) {
            let mut schema = standard(schema);
            let variants = extract_variants(&name, &mut schema);
            for (name, schema) in variants.into_iter().chain([(name, schema)]) {
                let former = self.kinds.insert(name.clone(), schema);
                assert!(former.is_none(), "two schemas are named {name}");
            }
        }
        self.kinds
    }

    fn named(&mut self, name: String, make: impl FnOnce(&mut Self) -> Value) -> Value {
        let reference = refer_to(&name);
        if !self.kinds.contains_key(&name) {
            let schema = make(self);
            self.kinds.insert(name, schema);
        }
        reference
    }

    fn spec(&mut self, kind: Kind) -> Value {
        self.named(format!("{kind}Spec"), |_| inline(kind.codec.describe))
    }

    fn with_spec(&mut self, kind: Kind, mut schema: Value) -> Value {
        match kind.form {
            Form::Spec => require(&mut schema, "spec", self.spec(kind)),
            Form::Proto => {
                let spec = inline(kind.codec.describe);
                schema["description"] = spec["description"].clone();
                for (name, field) in spec["properties"].as_object().into_iter().flatten() {
                    schema["properties"][name] = field.clone();
                }
            }
        }
        schema
    }
}

fn refer_to(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

/// Gives the objects within the variants of a union names of their own. Generators of clients fail to invent them.
fn extract_variants(name: &str, union: &mut Value) -> Vec<(String, Value)> {
    let variants = union.get_mut("oneOf").and_then(Value::as_array_mut).into_iter().flatten();
    let fields = variants.filter_map(|variant| variant.get_mut("properties")?.as_object_mut()).flatten();
    let objects = fields.filter(|(_, schema)| schema.get("properties").is_some()).map(|(field, schema)| {
        let mut letters = field.chars();
        let own =
            String::from_iter(name.chars().chain(letters.next().map(|it| it.to_ascii_uppercase())).chain(letters));
        let object = std::mem::replace(schema, refer_to(&own));
        (own, object)
    });
    objects.collect()
}

/// The schema of the body of a `PUT`, without references.
pub(crate) fn build_manifest_schema(kind: Kind) -> Value {
    let mut schema = NamedSchemas::new().with_spec(kind, names(kind, kind.name));
    if kind.form == Form::Spec {
        schema["properties"]["spec"] = inline(kind.codec.describe);
    }
    schema
}

/// The schema of a type as it is read, without references. Kinds restrict shared types field by field.
pub(super) fn inline(schema: SchemaFn) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    standard(schema(&mut settings.into_generator()).to_value())
}

/// The fields that identify a resource.
fn names(kind: Kind, type_name: &str) -> Value {
    let mut schema = json!({"type": "object", "required": ["type", "name"], "properties": {
        "type": {"type": "string", "const": type_name},
        "name": {"type": "string"},
        "labels": inline(Labels::json_schema),
    }});
    if kind.scope == Scope::Mesh {
        require(&mut schema, "mesh", json!({"type": "string"}));
    }
    schema
}

/// The fields that [`model::document::render`] writes before the spec.
fn metadata(kind: Kind, type_name: &str) -> Value {
    let mut schema = names(kind, type_name);
    for name in ["creationTime", "modificationTime"] {
        require(&mut schema, name, json!({"type": "string", "format": "date-time"}));
    }
    schema["properties"]["kri"] = json!({"type": "string", "description": "Identifies the resource in all zones."});
    if kind.is_destination {
        let fields = json!({"port": {"type": "integer"}, "sni": {"type": "string"}});
        let item = json!({"type": "object", "required": ["port", "sni"], "properties": fields});
        schema["properties"]["snis"] =
            json!({"type": "array", "items": item, "description": "The TLS server name of each port."});
    }
    schema
}

fn page(item: &Value) -> Value {
    json!({"type": "object", "required": ["total", "items", "next"], "properties": {
        "total": {"type": "integer", "description": "The number of items on all pages."},
        "items": {"type": "array", "items": item},
        "next": {"type": ["string", "null"], "description": "The URL of the next page."},
    }})
}

fn require(object: &mut Value, name: &str, field: Value) {
    object["properties"][name] = field;
    if let Some(required) = object["required"].as_array_mut() {
        required.push(name.into());
    }
}

/// Removes from a derived schema what only has a meaning in Rust or Kubernetes.
fn standard(mut schema: Value) -> Value {
    if let Ok(root) = <&mut Schema>::try_from(&mut schema) {
        RecursiveTransform(standardize).transform(root);
    }
    schema
}

fn standardize(schema: &mut Schema) {
    let Some(keywords) = schema.as_object_mut() else { return };
    merge_constants(keywords);
    // Generators of clients do not take `true` for the schema of any value.
    let allow_any = |schema: &mut Value| *schema = json!({});
    keywords.get_mut("items").into_iter().filter(|it| **it == true).for_each(allow_any);
    let fields = keywords.get_mut("properties").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut);
    fields.filter(|it| **it == true).for_each(allow_any);
    if keywords.remove("x-kubernetes-int-or-string").is_some() {
        keywords.insert("type".to_owned(), json!(["integer", "string"]));
    }
    // An empty default is only what decoding uses for an absent field.
    let is_empty = |value: &Value| value.is_object() || value.is_array() || value == "";
    keywords.retain(|keyword, value| !(value.is_null() || keyword == "default" && is_empty(value)));
    // The format `duration` would be that of ISO 8601.
    if let Some(format) = keywords.get_mut("format").filter(|format| *format == "duration") {
        *format = "go-duration".into();
    }
    if let Some(Value::String(text)) = keywords.get_mut("description") {
        *text = text.replace('\n', " ").replace("[`", "`").replace("`]", "`");
    }
    let required = keywords.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    for (name, field) in keywords.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
        let Some(field) = field.as_object_mut() else { continue };
        if required.iter().any(|known| known == name) {
            field.remove("default");
        } else {
            forbid_null(field);
        }
    }
}

/// Writes a choice among texts as an `enum`. Generators of clients would make a type for each.
fn merge_constants(keywords: &mut Map<String, Value>) {
    let list_texts = |choice: &Value| {
        let texts = choice["enum"].as_array().cloned().or_else(|| Some(vec![choice.get("const")?.clone()]));
        texts.filter(|_| choice["type"] == "string")
    };
    let choices = keywords.get("oneOf").and_then(Value::as_array);
    let Some(texts) = choices.and_then(|all| all.iter().map(list_texts).collect::<Option<Vec<_>>>()) else { return };
    keywords.remove("oneOf");
    keywords.insert("type".to_owned(), "string".into());
    keywords.insert("enum".to_owned(), texts.concat().into());
}

/// An optional field is absent instead of null.
fn forbid_null(field: &mut Map<String, Value>) {
    for keyword in ["anyOf", "type", "enum"] {
        let Some(Value::Array(choices)) = field.get_mut(keyword) else { continue };
        choices.retain(|choice| !choice.is_null() && choice != "null" && choice["type"] != "null");
        match (keyword, &choices.clone()[..]) {
            ("type", [only]) => field[keyword] = only.clone(),
            ("anyOf", [Value::Object(only)]) => {
                field.remove(keyword);
                *field = only.clone().into_iter().chain(field.clone()).collect();
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemas_have_forms_that_generators_of_clients_take() {
        let texts = json!([{"type": "string", "enum": ["a", "b"]}, {"type": "string", "const": "c"}]);
        for (derived, expected) in [
            (json!({"items": true}), json!({"items": {}})),
            (json!({"properties": {"a": true}}), json!({"properties": {"a": {}}})),
            (json!({"items": {"oneOf": texts}}), json!({"items": {"type": "string", "enum": ["a", "b", "c"]}})),
        ] {
            assert_eq!(standard(derived), expected);
        }
        let zone = json!({"properties": {"name": {"type": "string"}}});
        let mut union = json!({"oneOf": [{"properties": {"zone": zone}}]});
        assert_eq!(extract_variants("Grant", &mut union), [("GrantZone".to_owned(), zone)]);
        assert_eq!(union["oneOf"][0]["properties"]["zone"], refer_to("GrantZone"));
    }
}
