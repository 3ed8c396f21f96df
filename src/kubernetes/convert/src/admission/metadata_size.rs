//! Limits for metadata and maps that the API server handles slowly. It compares all owners of an object with each other at each write, and
//! parses the keys in `managedFields`. That can take many seconds, in which the control plane writes nothing else.

use serde_json::Value;

use super::review::{AdmissionRequest, Refusal};
use crate::objects::stored_len;

/// The most items of these lists and maps.
const ITEMS_MAX: [(&str, usize); 4] =
    [("ownerReferences", 16), ("finalizers", 16), ("managedFields", 32), ("annotations", 256)];
/// The most keys of a map in a spec. The API server tracks the manager of each.
const SPEC_KEYS_MAX: usize = 1024;
/// The size of `managedFields`, in bytes.
const MANAGED_LEN_MAX: usize = 128 << 10;
/// The length of a key that names an item of a list, in bytes, and the number of its fields.
const ITEM_KEY_LEN_MAX: usize = 512;
const ITEM_KEY_FIELDS_MAX: usize = 4;

/// Refuses metadata beyond the limits. An object that has such metadata already can still be made smaller.
pub(super) fn check(request: &AdmissionRequest) -> Result<(), Refusal> {
    let [old, new] = [&request.old_object, &request.object].map(|object| &object["metadata"]);
    let refuse = |field: &str, why: String| Err(Refusal::Denied(format!("metadata.{field}: must have {why}")));
    for (field, most) in ITEMS_MAX {
        if count(&new[field]) > most.max(count(&old[field])) {
            return refuse(field, format!("at most {most} items"));
        }
    }
    if widest_map(&request.object["spec"]) > SPEC_KEYS_MAX.max(widest_map(&request.old_object["spec"])) {
        return Err(Refusal::Denied(format!("spec: a map must have at most {SPEC_KEYS_MAX} keys")));
    }
    let [old, new] = [old, new].map(|metadata| &metadata["managedFields"]);
    if stored_len(new) > MANAGED_LEN_MAX.max(stored_len(old)) {
        return refuse("managedFields", format!("at most {MANAGED_LEN_MAX} bytes"));
    }
    if has_large_key(new) && !has_large_key(old) {
        return refuse(
            "managedFields",
            format!("keys of at most {ITEM_KEY_LEN_MAX} bytes and {ITEM_KEY_FIELDS_MAX} fields"),
        );
    }
    Ok(())
}

fn count(items: &Value) -> usize {
    items.as_array().map(Vec::len).or_else(|| items.as_object().map(serde_json::Map::len)).unwrap_or(0)
}

fn widest_map(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(widest_map).max().unwrap_or(0),
        Value::Object(fields) => fields.values().map(widest_map).fold(fields.len(), usize::max),
        _ => 0,
    }
}

/// Keys that begin with `k:` or `v:` hold JSON: the key or the value of an item.
fn has_large_key(fields: &Value) -> bool {
    let is_large = |key: &str| key.len() > ITEM_KEY_LEN_MAX || key.split(',').count() > ITEM_KEY_FIELDS_MAX;
    match fields {
        Value::Array(items) => items.iter().any(has_large_key),
        Value::Object(fields) => fields.iter().any(|(key, inner)| {
            (key.starts_with("k:") || key.starts_with("v:")) && is_large(key) || has_large_key(inner)
        }),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn is_allowed(field: &str, old: &Value, new: &Value) -> bool {
        let [old_object, object] = [old, new].map(|value| json!({"metadata": {field: value}}));
        check(&AdmissionRequest { old_object, object, ..AdmissionRequest::default() }).is_ok()
    }

    #[test]
    fn a_spec_has_no_large_maps() {
        for (count, is_allowed) in [(1024, true), (1025, false)] {
            let labels: Value = (0..count).map(|n| (n.to_string(), "")).collect();
            let object = json!({"spec": {"selector": [{"matchLabels": labels}]}});
            assert_eq!(check(&AdmissionRequest { object, ..AdmissionRequest::default() }).is_ok(), is_allowed);
        }
    }

    #[test]
    fn managed_fields_are_few_and_have_small_keys() {
        let managed = |keys: Vec<String>| {
            let fields: serde_json::Map<_, _> =
                keys.into_iter().map(|key| (key, json!({".": {}, "f:port": {}}))).collect();
            json!([{"manager": "kubectl", "fieldsV1": {"f:spec": {"f:ports": fields}}}])
        };
        let ports = |count| managed((0..count).map(|n| format!(r#"k:{{"appProtocol":"tcp","port":{n}}}"#)).collect());
        assert!(is_allowed("managedFields", &Value::Null, &ports(256)));
        for (field, value) in [
            ("managedFields", ports(4000)),
            ("managedFields", managed(vec![r#"v:{"a":1,"b":1,"c":1,"d":1,"e":1}"#.to_owned()])),
            ("managedFields", managed(vec![format!("k:{}", "[".repeat(600))])),
            ("managedFields", json!(vec![json!({"manager": "a"}); 33])),
            ("annotations", (0..257).map(|n| (n.to_string(), "")).collect()),
        ] {
            assert!(!is_allowed(field, &Value::Null, &value), "{value}");
            assert!(is_allowed(field, &value, &value), "it is stored already");
        }
    }
}
