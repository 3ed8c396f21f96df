//! Reads JSON that leaves out empty fields: the configuration in policies, and the documents that a preview compares.

use serde_json::Value;

/// The items of an array; none for other values.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The text of a string; empty for other values.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
