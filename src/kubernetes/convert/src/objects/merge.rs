//! Merges a partial object into a whole one, like a strategic merge patch of Kubernetes.

use serde_json::Value;

/// The fields that identify an item of a list. The first one that both items have decides.
const MERGE_KEYS: [&str; 3] = ["port", "mountPath", "name"];

/// Merges maps by key, where `null` removes a key. An item of a list is merged into the item that has its identity, or appended.
/// Other values, and lists of scalars, are replaced.
pub(crate) fn merge(base: &mut Value, patch: &Value) {
    match (&mut *base, patch) {
        (Value::Object(fields), Value::Object(changes)) => {
            for (key, change) in changes {
                if change.is_null() {
                    fields.remove(key);
                } else {
                    merge(fields.entry(key).or_insert(Value::Null), change);
                }
            }
        }
        (Value::Array(items), Value::Array(changes)) if changes.first().is_some_and(Value::is_object) => {
            for change in changes {
                match items.iter_mut().find(|item| is_same_item(item, change)) {
                    Some(item) => merge(item, change),
                    None => items.push(change.clone()),
                }
            }
        }
        _ => *base = patch.clone(),
    }
}

fn is_same_item(item: &Value, other: &Value) -> bool {
    MERGE_KEYS.iter().find_map(|key| Some(item.get(key)? == other.get(key)?)).unwrap_or(false)
}
