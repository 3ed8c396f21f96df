//! Structural schemas: what Kubernetes' OpenAPI validation checks and defaults, with its words.
//!
//! Every violation is one line of text, `spec.to[0].targetRef.kind in body should be one of [Mesh]`.
//! Fields that a schema does not name are reported by [`crate::input`].
//!
//! The schemas of kinds are derived from their structs. The checker is our own because
//! clients know the words of Kubernetes, and a check must stop after enough violations.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use crate::violation::{VIOLATIONS_MAX, Violations};

mod check;
mod derive;
mod openapi;
mod sample;

pub(crate) use derive::{derive_schema, scalar_schema};
pub use sample::Draw;

/// The schema of a JSON value.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    description: Option<String>,
    /// Its JSON type; `None` for any.
    kind: Option<JsonType>,
    /// Width of an integer, as `int32`.
    format: Option<&'static str>,
    /// Whether it is a number or a text.
    int_or_string: bool,
    /// Whether it is a duration. CRDs do not show this.
    is_duration: bool,
    /// The values that it may have; empty for any.
    choices: Vec<Value>,
    /// The value of an absent field.
    default: Option<Value>,
    minimum: Option<f64>,
    maximum: Option<f64>,
    len_min: Option<usize>,
    len_max: Option<usize>,
    items_min: Option<usize>,
    items_max: Option<usize>,
    pattern: Option<Regex>,
    properties: Vec<(String, Schema)>,
    required: Vec<String>,
    /// The schema of a list's items.
    items: Option<Box<Schema>>,
    /// The schema of a map's values.
    values: Option<Box<Schema>>,
}

/// A JSON type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JsonType {
    Object,
    Array,
    String,
    Integer,
    Boolean,
}

impl JsonType {
    fn name(self) -> &'static str {
        match self {
            Self::Object => "object",
            Self::Array => "array",
            Self::String => "string",
            Self::Integer => "integer",
            Self::Boolean => "boolean",
        }
    }
}

fn with_type(kind: JsonType) -> Schema {
    Schema { kind: Some(kind), ..Schema::default() }
}

/// An object with these fields.
pub fn object(properties: impl IntoIterator<Item = (&'static str, Schema)>) -> Schema {
    Schema {
        properties: properties.into_iter().map(|(name, schema)| (name.to_owned(), schema)).collect(),
        ..with_type(JsonType::Object)
    }
}

/// A list.
pub fn array(items: Schema) -> Schema {
    Schema { items: Some(Box::new(items)), ..with_type(JsonType::Array) }
}

/// An object with any fields, whose values have this schema.
pub fn map(values: Schema) -> Schema {
    Schema { values: Some(Box::new(values)), ..with_type(JsonType::Object) }
}

/// A text.
pub fn string() -> Schema {
    with_type(JsonType::String)
}

/// A text that is one of a few.
pub fn choice(texts: &[&str]) -> Schema {
    Schema { choices: texts.iter().map(|text| Value::from(*text)).collect(), ..string() }
}

impl Schema {
    /// The fields that must be there.
    #[must_use]
    pub fn required(mut self, names: &[&'static str]) -> Self {
        self.required.extend(names.iter().map(|name| (*name).to_owned()));
        self
    }

    /// Adds the fields of another object.
    #[must_use]
    pub(crate) fn with_fields_of(mut self, other: &Self) -> Self {
        self.properties.extend_from_slice(&other.properties);
        self
    }

    /// Sets the value of an absent field.
    #[must_use]
    pub fn default_to(mut self, value: impl Into<Value>) -> Self {
        self.default = Some(value.into());
        self
    }

    /// Whether it is an object with a fixed set of fields.
    pub(crate) fn is_struct(&self) -> bool {
        self.kind == Some(JsonType::Object) && self.values.is_none()
    }

    /// The schema of a field.
    pub(crate) fn property(&self, name: &str) -> Option<&Self> {
        self.properties.iter().find(|(known, _)| known == name).map(|(_, schema)| schema)
    }

    /// The schema of a field or of a map's value; [`Self::any`] for an unknown one.
    pub(crate) fn field(&self, name: &str) -> &Self {
        self.property(name).or(self.values.as_deref()).unwrap_or(Self::any())
    }

    /// The schema that all values have.
    pub fn any() -> &'static Self {
        static ANY: LazyLock<Schema> = LazyLock::new(Schema::default);
        &ANY
    }

    pub(crate) fn is_string(&self) -> bool {
        self.kind == Some(JsonType::String)
    }

    /// Whether it is a string, a number or a boolean.
    pub(crate) fn is_scalar(&self) -> bool {
        self.int_or_string || matches!(self.kind, Some(JsonType::String | JsonType::Integer | JsonType::Boolean))
    }

    /// The names of its fields.
    pub(crate) fn property_names(&self) -> impl Iterator<Item = &str> {
        self.properties.iter().map(|(name, _)| name.as_str())
    }

    /// The schema of a list's items.
    pub(crate) fn items(&self) -> Option<&Self> {
        self.items.as_deref()
    }

    /// Whether a value is one of its choices, if it has any.
    pub(crate) fn allows_choice(&self, value: &Value) -> bool {
        self.choices.is_empty() || self.choices.contains(value)
    }

    /// Fills in defaults, in objects that are there.
    pub fn fill(&self, value: &mut Value) {
        match value {
            Value::Object(fields) => {
                for (name, property) in &self.properties {
                    if let Some(default) = &property.default
                        && fields.get(name).is_none_or(Value::is_null)
                    {
                        fields.insert(name.clone(), default.clone());
                    }
                }
                for (name, field) in fields {
                    if let Some(schema) = self.property(name).or(self.values.as_deref()) {
                        schema.fill(field);
                    }
                }
            }
            Value::Array(items) => {
                if let Some(schema) = &self.items {
                    items.iter_mut().for_each(|item| schema.fill(item));
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }

    /// The violations of a spec: fields below `spec.` apart from their messages, all others as
    /// message alone; sorted by text.
    pub fn violations(&self, spec: &Value) -> Violations {
        let mut violations = SchemaViolations::default();
        self.check("spec", spec, &mut violations);
        violations.into_violations()
    }
}

/// Violations as text: sorted and without repetition; of many the first that were found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaViolations(BTreeSet<String>);

impl SchemaViolations {
    /// Adds a violation.
    pub fn add(&mut self, text: impl Into<String>) {
        // One more than is told, so that `Violations` says that there are more.
        if !self.is_full() {
            self.0.insert(text.into());
        }
    }

    /// Whether it is time to stop looking for violations.
    pub fn is_full(&self) -> bool {
        self.0.len() > VIOLATIONS_MAX
    }

    /// Adds what [`Schema::violations`] found.
    pub fn add_violations(&mut self, violations: Violations) {
        for v in violations.0 {
            self.add(if v.field.is_empty() { v.message } else { format!("{} {}", v.field, v.message) });
        }
    }

    /// Splits off the fields below `spec.`.
    pub fn into_violations(self) -> Violations {
        let mut violations = Violations::new();
        for text in self.0 {
            match text.split_once(' ') {
                Some((field, message)) if field.starts_with("spec.") => violations.add(field, message),
                _ => violations.add("", text),
            }
        }
        violations
    }
}

#[cfg(test)]
mod tests;
