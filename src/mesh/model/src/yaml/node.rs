//! A parsed document, whose values get their types from a schema.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::scalar;
use crate::schema::Schema;

/// Text that is not YAML, or is ambiguous.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct BadYaml {
    /// Counted from 1.
    pub line: usize,
    pub message: String,
}

impl BadYaml {
    pub fn new(line: usize, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

/// A value as it was written. Aliases share its content.
#[derive(Clone, Debug)]
pub struct Node {
    pub(super) line: usize,
    pub(super) content: Content,
}

#[derive(Clone, Debug)]
pub(super) enum Content {
    /// A scalar without quotes, which may be a number, a boolean or null.
    Plain(Arc<str>),
    Text(Arc<str>),
    List(Arc<[Node]>),
    Map(Arc<BTreeMap<Arc<str>, Node>>),
}

impl Default for Node {
    fn default() -> Self {
        Self { line: 1, content: Content::Plain(Arc::default()) }
    }
}

impl Node {
    /// Where it starts. A field starts at its key.
    pub fn line(&self) -> usize {
        self.line
    }

    pub fn is_null(&self) -> bool {
        matches!(&self.content, Content::Plain(text) if scalar::is_null(text))
    }

    /// The spelling of a scalar that is not null.
    pub fn text(&self) -> Option<&str> {
        let (Content::Plain(text) | Content::Text(text)) = &self.content else { return None };
        (!self.is_null()).then_some(text)
    }

    pub fn items(&self) -> Option<&[Self]> {
        if let Content::List(items) = &self.content { Some(items) } else { None }
    }

    pub fn fields(&self) -> Option<&BTreeMap<Arc<str>, Self>> {
        if let Content::Map(fields) = &self.content { Some(fields) } else { None }
    }

    pub fn get(&self, name: &str) -> Option<&Self> {
        self.fields()?.get(name)
    }

    /// The line of a field such as `inbound[0].port` or `labels["app"]`, or else that of its nearest parent.
    pub fn find_line(&self, path: &str) -> usize {
        let path = path.trim_start_matches(['.', '[', ']', '"']);
        let items = (0..).map(|index: usize| index.to_string().into()).zip(self.items().into_iter().flatten());
        let fields = self.fields().into_iter().flatten().map(|(name, field)| (Arc::clone(name), field));
        let found = items.chain(fields).filter_map(|(name, child)| {
            let rest = path.strip_prefix(&*name).filter(|rest| !rest.starts_with(char::is_alphanumeric))?;
            Some((rest, child))
        });
        found.min_by_key(|(rest, _)| rest.len()).map_or(self.line, |(rest, child)| child.find_line(rest))
    }

    /// Converts it. Where the schema has a string, `no` and `1.10` stay as they were written.
    ///
    /// # Errors
    /// For a number with a leading zero, which some readers take for octal.
    pub fn to_json(&self, schema: &Schema) -> Result<Value, BadYaml> {
        let mut doubt = None;
        let value = self.convert("", schema, &mut doubt);
        doubt.map_or(Ok(value), Err)
    }

    /// As [`Self::to_json`], for a text that is in use already. A leading zero means octal, unless the schema has an integer.
    pub fn guess_json(&self, schema: &Schema) -> Value {
        self.convert("", schema, &mut None)
    }

    /// `doubt` gets the first ambiguous value.
    fn convert(&self, key: &str, schema: &Schema, doubt: &mut Option<BadYaml>) -> Value {
        match &self.content {
            Content::List(items) => {
                items.iter().map(|item| item.convert(key, schema.items().unwrap_or(Schema::any()), doubt)).collect()
            }
            Content::Map(fields) => {
                fields.iter().map(|(key, field)| (&**key, field.convert(key, schema.field(key), doubt))).collect()
            }
            Content::Plain(text) if !schema.is_string() || self.is_null() => {
                // The mode of a file, as in a volume of Kubernetes, is meant to be octal.
                let decimal = scalar::parse_zero_padded(text).filter(|_| !["mode", "defaultMode"].contains(&key));
                if let Some(number) = decimal.filter(|_| doubt.is_none()) {
                    let message =
                        format!("{key:.100}: {text:.30} could be octal: write {number}, or put a text in quotes");
                    *doubt = Some(BadYaml::new(self.line, message));
                }
                decimal.filter(|_| schema.is_scalar()).map_or_else(|| scalar::resolve(text), Value::from)
            }
            Content::Plain(text) | Content::Text(text) => Value::from(&**text),
        }
    }
}
