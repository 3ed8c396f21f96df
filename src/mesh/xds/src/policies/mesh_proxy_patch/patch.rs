//! Modifies a message in its JSON form, by merging or by JSON Patch (RFC 6902).

use json_patch::PatchOperation;
use model::kinds::mesh_proxy_patch::{JsonPatch, PatchOp};
use prost::{Message, Name};
use serde_json::{Value, json};

use super::budget::{Budget, DEPTH_MAX, levels};
use super::merge::merge_fields;
use crate::constraints;
use crate::json::{descriptor, from_json, to_json};

/// Fields with keys and with other values of Secrets. Answers of the API hide these values where they belong, but could
/// not in a name or in an error.
const SECRET_FIELDS: [&str; 2] = ["privateKey", "inlineBytes"];
const NO_SECRETS: &str = "must not lead to keys or certificates: they cannot be copied or moved";

/// A modification of a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change<'a> {
    /// YAML of a message to merge.
    pub(super) value: Option<&'a str>,
    /// Or JSON Patch operations.
    pub(super) json_patches: Option<&'a [JsonPatch]>,
    pub(super) budget: &'a Budget,
}

pub(super) fn read_json(yaml: Option<&str>) -> Result<Value, String> {
    let yaml = yaml.ok_or("value must be defined")?;
    model::yaml::read(yaml).map_err(|e| e.message)
}

impl Change<'_> {
    /// Reads the value as a whole message, which must keep the constraints of Envoy.
    pub(super) fn read<T: Message + Name + Default>(&self) -> Result<T, String> {
        let message = self.parse()?;
        constraints::check(&message).map_err(|broken| broken.to_string())?;
        Ok(message)
    }

    /// The value as a message, perhaps only the part of it that changes.
    fn parse<T: Message + Name + Default>(&self) -> Result<T, String> {
        self.budget.parse(self.value.unwrap_or_default())?;
        let json = read_json(self.value)?;
        self.budget.add("", &json)?;
        from_json(&json).map_err(|e| e.to_string())
    }

    /// The modified message.
    pub(super) fn apply<T: Message + Name + Default>(&self, message: &T) -> Result<T, String> {
        let mut json = to_json(message).map_err(|e| e.to_string())?;
        self.budget.convert(&json)?;
        match self.json_patches {
            Some(patches) => apply_patches(&mut json, patches, self.budget)?,
            // Converting it to a message first allows both spellings of field names.
            None => merge_fields(
                descriptor(&T::full_name()).ok().as_ref(),
                &mut json,
                to_json(&self.parse::<T>()?).map_err(|e| e.to_string())?,
            ),
        }
        from_json(&json).map_err(|e| e.to_string())
    }

    /// Modifies the configuration inside the filter `T`. Without one in the change, the filter stays as
    /// it is.
    pub(super) fn apply_to_config<T: Message + Name + Default>(&self, filter: &T) -> Result<T, String> {
        let mut json = to_json(filter).map_err(|e| e.to_string())?;
        self.budget.convert(&json)?;
        let Some(config) = json.get_mut("typedConfig") else { return Err("the filter has no typedConfig".to_owned()) };
        match self.json_patches {
            Some(patches) => apply_patches(config, patches, self.budget)?,
            None => {
                let mut change = to_json(&self.parse::<T>()?).map_err(|e| e.to_string())?;
                let Some(change) = change.get_mut("typedConfig").map(Value::take) else {
                    return Ok(filter.clone_by_bytes());
                };
                if change["@type"] != config["@type"] {
                    return Err(format!(
                        "could not patch the resource: type URL of dst {} is different than src {}",
                        config["@type"], change["@type"]
                    ));
                }
                let name = config["@type"].as_str().and_then(|url| url.rsplit('/').next()).unwrap_or_default();
                let descriptor = descriptor(name).ok();
                merge_fields(descriptor.as_ref(), config, change);
            }
        }
        from_json(&json).map_err(|e| e.to_string())
    }
}

/// Copies a message without requiring `Clone`.
trait CloneByBytes: Sized {
    fn clone_by_bytes(&self) -> Self;
}

impl<T: Message + Default> CloneByBytes for T {
    fn clone_by_bytes(&self) -> Self {
        T::decode(self.encode_to_vec().as_slice()).unwrap_or_default()
    }
}

/// Applies JSON Patch with three differences to RFC 6902: removing an absent value does nothing, adding
/// creates missing parents, and negative indices count from the end.
fn apply_patches(json: &mut Value, patches: &[JsonPatch], budget: &Budget) -> Result<(), String> {
    for patch in patches {
        if let Some((field, why)) = pointer_fault(patch) {
            return Err(format!("{field}: {why}"));
        }
        let path = resolve(json, &patch.path);
        let from = patch.from.as_ref().map(|from| resolve(json, from));
        let source = from
            .as_ref()
            .filter(|_| matches!(patch.op, PatchOp::Copy | PatchOp::Move))
            .and_then(|from| json.pointer(from))
            .unwrap_or(&Value::Null);
        if has_secret(source) {
            return Err(format!("from: {NO_SECRETS}"));
        }
        match patch.op {
            PatchOp::Remove if json.pointer(&path).is_none() => {
                budget.add(&path, &Value::Null)?;
                continue;
            }
            PatchOp::Copy => budget.add_copy(&path, source)?,
            PatchOp::Move => budget.add(&path, source)?,
            _ => budget.add(&path, patch.value.as_ref().unwrap_or(&Value::Null))?,
        }
        if patch.op == PatchOp::Add {
            make_parents(json, &path);
        }
        let mut operation = json!({"op": patch.op.as_str(), "path": path});
        if let Some(value) = &patch.value {
            operation["value"] = value.clone();
        }
        if let Some(from) = from {
            operation["from"] = Value::from(from);
        }
        let operation: PatchOperation = serde_json::from_value(operation).map_err(|e| e.to_string())?;
        json_patch::patch(json, &[operation]).map_err(|e| e.to_string())?;
    }
    Ok(())
}

/// A pointer is read again for each of its levels, and for each message.
const POINTER_LEN_MAX: usize = 1024;

/// The field of an operation that is wrong for every message, and why.
pub(super) fn pointer_fault(patch: &JsonPatch) -> Option<(&'static str, String)> {
    let from = patch.from.as_deref().unwrap_or_default();
    if from.split('/').any(|part| SECRET_FIELDS.contains(&camel_case(part).as_str())) {
        return Some(("from", NO_SECRETS.to_owned()));
    }
    [("path", &*patch.path), ("from", from)].into_iter().find_map(|(field, path)| {
        if levels(path) > DEPTH_MAX {
            return Some((field, format!("must not have more than {DEPTH_MAX} levels")));
        }
        (path.len() > POINTER_LEN_MAX).then(|| (field, format!("must not be longer than {POINTER_LEN_MAX} bytes")))
    })
}

fn has_secret(value: &Value) -> bool {
    match value {
        Value::Object(fields) => {
            fields.iter().any(|(name, field)| SECRET_FIELDS.contains(&&**name) || has_secret(field))
        }
        Value::Array(items) => items.iter().any(has_secret),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// Resolves negative indices and snake_case field names in a path.
fn resolve(json: &Value, path: &str) -> String {
    let mut resolved = String::new();
    for part in path.split('/').skip(1) {
        let parent = json.pointer(&resolved).unwrap_or(&Value::Null);
        let index = part.strip_prefix('-').and_then(|back| back.parse::<usize>().ok());
        let part = match (parent.as_array(), index) {
            (Some(list), Some(back)) if back > 0 && back <= list.len() => (list.len() - back).to_string(),
            _ if parent.get(part).is_none() && parent.get(camel_case(part)).is_some() => camel_case(part),
            _ => part.to_owned(),
        };
        resolved.push('/');
        resolved.push_str(&part);
    }
    resolved
}

fn camel_case(name: &str) -> String {
    let previous = std::iter::once(' ').chain(name.chars());
    let letters = previous.zip(name.chars()).filter(|(_, letter)| *letter != '_');
    letters.map(|(previous, letter)| if previous == '_' { letter.to_ascii_uppercase() } else { letter }).collect()
}

fn make_parents(json: &mut Value, path: &str) {
    let parts: Vec<_> = path.split('/').skip(1).map(|part| part.replace("~1", "/").replace("~0", "~")).collect();
    let Some((last, parents)) = parts.split_last() else { return };
    let mut at = json;
    for (i, part) in parents.iter().enumerate() {
        let next = parents.get(i + 1).unwrap_or(last);
        let is_list = next == "-" || next.parse::<usize>().is_ok();
        let made = || if is_list { json!([]) } else { json!({}) };
        at = match at {
            Value::Object(fields) => fields.entry(part.clone()).or_insert_with(made),
            Value::Array(items) => match part.parse::<usize>().ok().and_then(|index| items.get_mut(index)) {
                Some(item) => item,
                None => return,
            },
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => return,
        };
    }
}
