//! Fields of Kuma 2.x in the inputs of cases. Kuma dropped them silently; a write with one is refused here. Without them, the
//! cases still test their subjects.

use serde_json::Value;

/// The name of the parent, and the field.
const REMOVED: [(&str, &str); 9] = [
    ("", "mtls"),
    ("inbound", "tags"),
    ("ports", "protocol"),
    ("ringHash", "hashPolicies"),
    ("selector", "dataplaneTags"),
    ("spec", "ingress"),
    ("spec", "origin"),
    ("targetRef", "name"),
    ("targetRef", "tags"),
];

/// Removes these fields from a document.
pub fn strip(document: &mut Value) {
    strip_below("", document);
}

fn strip_below(parent: &str, value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|name, _| !REMOVED.contains(&(parent, name)));
        fields.iter_mut().for_each(|(name, field)| strip_below(name, field));
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(|item| strip_below(parent, item));
    }
}
