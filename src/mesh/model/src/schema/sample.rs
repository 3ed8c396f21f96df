//! Random values of a schema's shape, for tests of whatever takes such values.

use serde_json::{Map, Value};

use super::{JsonType, Schema};

/// Most items of a random list.
const ITEMS_MAX: usize = 3;

/// Decides what a random value is made of.
pub trait Draw {
    /// A number below `end`, which is above zero.
    fn below(&mut self, end: usize) -> usize;
    /// The value at `path`, where the schema should not decide.
    fn value(&mut self, path: &str) -> Option<Value>;
    /// A text for the field at `path`.
    fn text(&mut self, path: &str) -> String;
    /// A whole number for the field at `path`.
    fn number(&mut self, path: &str) -> i64;
}

impl Schema {
    /// A random value for `path`. It has the schema's shape; bounds and patterns are left to [`Draw`].
    pub fn sample(&self, path: &str, draw: &mut dyn Draw) -> Value {
        if let Some(value) = draw.value(path) {
            return value;
        }
        if !self.choices.is_empty() {
            return self.choices[draw.below(self.choices.len())].clone();
        }
        match self.kind {
            Some(JsonType::Object) => self.sample_object(path, draw),
            Some(JsonType::Array) => {
                let least = self.items_min.unwrap_or(0);
                let most = self.items_max.unwrap_or(ITEMS_MAX).min(ITEMS_MAX).max(least);
                let len = least + draw.below(most - least + 1);
                let item = |i| Some(self.items.as_ref()?.sample(&format!("{path}[{i}]"), draw));
                (0..len).filter_map(item).collect()
            }
            Some(JsonType::Integer) => draw.number(path).into(),
            Some(JsonType::Boolean) => (draw.below(2) == 0).into(),
            None if self.int_or_string && draw.below(2) == 0 => draw.number(path).into(),
            Some(JsonType::String) | None => draw.text(path).into(),
        }
    }

    /// Replaces or adds a random part of `value`. A large sample is hardly ever valid, but a valid one can grow by such steps.
    pub fn mutate(&self, value: &mut Value, path: &str, draw: &mut dyn Draw) {
        if let Some(given) = draw.value(path) {
            *value = given;
            return;
        }
        match (value, &self.items) {
            (Value::Object(fields), _) if !self.properties.is_empty() => {
                let (name, property) = &self.properties[draw.below(self.properties.len())];
                property.mutate(fields.entry(name).or_insert(Value::Null), &format!("{path}.{name}"), draw);
            }
            (Value::Array(items), Some(schema)) => {
                if items.is_empty() || items.len() < ITEMS_MAX && draw.below(6) == 0 {
                    items.push(schema.sample(&format!("{path}[{}]", items.len()), draw));
                } else {
                    let index = draw.below(items.len());
                    schema.mutate(&mut items[index], &format!("{path}[{index}]"), draw);
                }
            }
            (value, _) => *value = self.sample(path, draw),
        }
    }

    fn sample_object(&self, path: &str, draw: &mut dyn Draw) -> Value {
        let mut fields = Map::new();
        if let Some(values) = &self.values {
            for _ in 0..draw.below(ITEMS_MAX) {
                let name = draw.text(path);
                let value = values.sample(path, draw);
                fields.insert(name, value);
            }
        }
        let (first, others): (Vec<_>, Vec<_>) = self.properties.iter().partition(|(name, _)| name == "type");
        for (name, property) in first.into_iter().chain(others) {
            // The field that a type is about: `urlRewrite` for `URLRewrite`.
            let is_branch =
                fields.get("type").and_then(Value::as_str).is_some_and(|chosen| chosen.eq_ignore_ascii_case(name));
            if is_branch || self.required.contains(name) || draw.below(3) == 0 {
                fields.insert(name.clone(), property.sample(&format!("{path}.{name}"), draw));
            }
        }
        Value::Object(fields)
    }
}
