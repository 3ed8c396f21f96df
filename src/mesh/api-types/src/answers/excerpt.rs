//! Shortened lists and values.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

/// Lists are nested, and a change for a whole mesh would give millions of names. Further items are only counted.
const ITEMS_MAX: usize = 100;

/// The first 100 items of a list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExcerptOf{T}")]
pub struct Excerpt<T> {
    /// The length of the whole list.
    pub total: usize,
    /// Its first items.
    pub items: Vec<T>,
}

impl<T> Excerpt<T> {
    /// Computes only the items that it keeps.
    pub fn new(all: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>) -> Self {
        let all = all.into_iter();
        Self { total: all.len(), items: all.take(ITEMS_MAX).collect() }
    }

    /// Keeps all items, so that they can be sorted before [`Self::shorten`].
    pub fn whole(items: Vec<T>) -> Self {
        Self { total: items.len(), items }
    }

    /// Drops all but the first items.
    pub fn shorten(&mut self) {
        self.items.truncate(ITEMS_MAX);
    }
}

impl<T> Default for Excerpt<T> {
    fn default() -> Self {
        Self::whole(Vec::new())
    }
}

/// A field with its old and new value. Values are text or JSON of at most 200 characters, with secrets redacted.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FieldChange {
    /// Its path, such as `spec.to[0].default`; empty if the change is not about one field.
    pub field: String,
    /// Absent if the field is added.
    pub before: Option<String>,
    /// Absent if the field is removed.
    pub after: Option<String>,
}
