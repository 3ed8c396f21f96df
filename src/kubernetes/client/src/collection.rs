//! Objects of one kind: where they are, and how a list of them looks.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

/// How many objects an answer has at most.
pub(crate) const PAGE_SIZE: usize = 500;
/// How long one watch request lasts.
const WATCH_SECONDS: u32 = 290;

/// What needs no escape in a query.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/');

/// Whether an object or a namespace can have this name. In a path, others would lead to something else.
pub fn is_object_name(name: &str) -> bool {
    const LEN_MAX: usize = 253;
    // Some kinds allow colons.
    let is_usual = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
    !matches!(name, "" | "." | "..") && name.len() <= LEN_MAX && name.bytes().all(is_usual)
}

/// Objects of one kind, in one namespace or in all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collection {
    /// Its path in the API, as `/api/v1/pods`.
    pub path: String,
    /// Which objects of it are meant, as `type=Opaque`; all when empty.
    pub field_selector: String,
    /// A label that they must have; none when empty.
    label: String,
}

impl Collection {
    /// All objects at a path.
    pub fn new(path: impl Into<String>) -> Self {
        Self { path: path.into(), field_selector: String::new(), label: String::new() }
    }

    /// Only objects with a value in a field. Few fields can be chosen.
    #[must_use]
    pub fn with_field(mut self, field: &str, value: &str) -> Self {
        self.field_selector = format!("{field}={value}");
        self
    }

    /// Only objects that have this label, with any value.
    #[must_use]
    pub fn with_label(self, key: &str) -> Self {
        Self { label: key.to_owned(), ..self }
    }

    /// The request of a part of the list; the first one when `next` is empty.
    pub(crate) fn list_path(&self, next: &str, page_size: usize) -> String {
        let page = format!("limit={page_size}");
        let next = if next.is_empty() { String::new() } else { format!("&continue={}", escaped(next)) };
        format!("{}?{page}{next}{}", self.path, self.selector())
    }

    /// The request of all changes after a version.
    pub(crate) fn watch_path(&self, version: &str) -> String {
        let version = escaped(version);
        let options = format!("watch=true&allowWatchBookmarks=true&timeoutSeconds={WATCH_SECONDS}");
        format!("{}?{options}&resourceVersion={version}{}", self.path, self.selector())
    }

    fn selector(&self) -> String {
        let selectors =
            [("field", &self.field_selector), ("label", &self.label)].into_iter().filter(|(_, it)| !it.is_empty());
        selectors.map(|(kind, it)| format!("&{kind}Selector={}", escaped(it))).collect()
    }
}

fn escaped(text: &str) -> String {
    utf8_percent_encode(text, QUERY).to_string()
}

/// The answer to a list request.
#[derive(Clone, Debug, Deserialize)]
pub struct ObjectList<T> {
    pub metadata: ListMetadata,
    /// The objects.
    #[serde(default = "Vec::new")]
    pub items: Vec<T>,
}

impl<T> Default for ObjectList<T> {
    fn default() -> Self {
        Self { metadata: ListMetadata::default(), items: Vec::new() }
    }
}

/// The metadata of a list.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ListMetadata {
    /// The version at which the list was read. A watch continues from it.
    pub resource_version: String,
    /// Where the next part begins; empty in the last one.
    #[serde(rename = "continue")]
    pub next: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_lead_nowhere_else() {
        for name in ["web", "web-1.a", "system:node", "a_b"] {
            assert!(is_object_name(name), "{name}");
        }
        for name in
            ["", ".", "..", "a/status", "../a", "a?watch=true", "a#", "%2e%2e", "a b", "a\n", "ä", &"a".repeat(254)]
        {
            assert!(!is_object_name(name), "{name}");
        }
    }

    #[test]
    fn selectors_and_positions_are_escaped() {
        let secrets = Collection::new("/api/v1/secrets").with_field("type", "system.kuma.io/secret");
        assert_eq!(
            secrets.list_path("a&b=", PAGE_SIZE),
            "/api/v1/secrets?limit=500&continue=a%26b%3D&fieldSelector=type%3Dsystem.kuma.io/secret"
        );
        assert_eq!(
            Collection::new("/api/v1/pods").watch_path("7"),
            "/api/v1/pods?watch=true&allowWatchBookmarks=true&timeoutSeconds=290&resourceVersion=7"
        );
    }
}
