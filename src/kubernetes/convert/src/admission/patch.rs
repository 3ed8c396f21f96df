//! What has to be changed in an object, as RFC 6902 writes it.

use serde_json::{Value, json};

/// Each operation repeats its path. So a value is replaced as a whole if its path is longer than this, in bytes, or if it
/// needs more operations.
const PATH_LEN_MAX: usize = 256;
const OPERATIONS_MAX: usize = 1000;

/// The changes that make `after` of `before`, and nothing else: fields that both have are not mentioned.
pub fn difference(before: &Value, after: &Value) -> Vec<Value> {
    compare("", before, after)
}

fn compare(path: &str, before: &Value, after: &Value) -> Vec<Value> {
    let replace = || vec![json!({"op": "replace", "path": path, "value": after})];
    let operations: Vec<_> = match (before, after) {
        _ if before == after => return Vec::new(),
        _ if path.len() > PATH_LEN_MAX => return replace(),
        (Value::Object(old), Value::Object(new)) => {
            let gone = old.keys().filter(|key| !new.contains_key(*key));
            let removals = gone.map(|key| json!({"op": "remove", "path": below(path, key)}));
            let changes = new.iter().flat_map(|(key, value)| match old.get(key) {
                Some(former) => compare(&below(path, key), former, value),
                None => vec![json!({"op": "add", "path": below(path, key), "value": value})],
            });
            removals.chain(changes).take(OPERATIONS_MAX + 1).collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let changes = (0..old.len()).flat_map(|i| compare(&format!("{path}/{i}"), &old[i], &new[i]));
            changes.take(OPERATIONS_MAX + 1).collect()
        }
        _ => return replace(),
    };
    if operations.len() > OPERATIONS_MAX { replace() } else { operations }
}

fn below(path: &str, key: &str) -> String {
    format!("{path}/{}", key.replace('~', "~0").replace('/', "~1"))
}
