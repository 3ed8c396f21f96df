//! Schemas as Kubernetes writes them in a CustomResourceDefinition.

use serde_json::{Map, Value, json};

use super::Schema;

impl Schema {
    /// The schema as a structural schema of Kubernetes (OpenAPI 3.0). It preserves unknown fields, because
    /// Kubernetes would otherwise remove them before the webhooks can refuse them.
    pub fn openapi(&self) -> Value {
        let is_open = self.is_struct() || self.kind.is_none() && !self.int_or_string;
        let mut out = Map::new();
        let mut set = |name: &str, value: Option<Value>| {
            if let Some(value) = value {
                out.insert(name.to_owned(), value);
            }
        };
        set("x-kubernetes-preserve-unknown-fields", is_open.then_some(Value::Bool(true)));
        set("x-kubernetes-int-or-string", self.int_or_string.then_some(Value::Bool(true)));
        set("anyOf", self.int_or_string.then(|| json!([{"type": "integer"}, {"type": "string"}])));
        set("description", self.description.clone().map(Value::from));
        set("type", self.kind.map(|kind| kind.name().into()));
        set("format", self.format.map(Value::from));
        set("enum", (!self.choices.is_empty()).then(|| self.choices.clone().into()));
        set("default", self.default.clone());
        set("minimum", self.minimum.map(number));
        set("maximum", self.maximum.map(number));
        set("minLength", self.len_min.map(Value::from));
        set("maxLength", self.len_max.map(Value::from));
        set("minItems", self.items_min.map(Value::from));
        set("maxItems", self.items_max.map(Value::from));
        set("pattern", self.pattern.as_ref().map(|pattern| pattern.as_str().into()));
        let properties: Map<_, _> =
            self.properties.iter().map(|(name, schema)| (name.clone(), schema.openapi())).collect();
        set("properties", (!properties.is_empty()).then(|| properties.into()));
        set("required", (!self.required.is_empty()).then(|| self.required.clone().into()));
        set("items", self.items.as_ref().map(|schema| schema.openapi()));
        set("additionalProperties", self.values.as_ref().map(|schema| schema.openapi()));
        Value::Object(out)
    }
}

/// Bounds are those of whole numbers, and are written as such.
#[expect(clippy::cast_possible_truncation, reason = "bounds come from u32")]
fn number(bound: f64) -> Value {
    Value::from(bound as i64)
}
