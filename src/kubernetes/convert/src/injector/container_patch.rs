//! ContainerPatches: what operators change in injected containers.

use std::collections::BTreeMap;

use json_patch::PatchOperation;
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::{ContainerPatchError, InjectionError};

/// The spec of a ContainerPatch.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ContainerPatchSpec {
    /// Changes of the sidecar.
    pub sidecar_patch: Vec<JsonPatchBlock>,
    /// Changes of the init container.
    pub init_patch: Vec<JsonPatchBlock>,
}

/// An operation of RFC 6902, except that its value is a string with JSON.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct JsonPatchBlock {
    /// `add`, `remove`, `replace`, `move` or `copy`.
    pub op: String,
    /// A JSON pointer to the target.
    pub path: String,
    /// A JSON pointer to the source, for `move` and `copy`.
    pub from: Option<String>,
    /// The new value, for `add` and `replace`.
    pub value: Option<String>,
}

/// The patches of one container, in order.
#[derive(Debug, Default)]
pub(super) struct NamedPatches<'a> {
    names: Vec<String>,
    blocks: Vec<&'a JsonPatchBlock>,
}

/// The patches of the sidecar and of the init container.
pub(super) fn find<'a>(
    names: &[String],
    known: &'a BTreeMap<String, ContainerPatchSpec>,
) -> Result<(NamedPatches<'a>, NamedPatches<'a>), InjectionError> {
    let missing: Vec<_> = names.iter().filter(|name| !known.contains_key(*name)).cloned().collect();
    if !missing.is_empty() {
        return Err(InjectionError::MissingPatches(missing));
    }
    let collect = |blocks: fn(&ContainerPatchSpec) -> &Vec<JsonPatchBlock>| {
        let mut patches = NamedPatches::default();
        for (name, patch) in names.iter().filter_map(|name| Some((name, known.get(name)?))) {
            if !blocks(patch).is_empty() {
                patches.names.push(name.clone());
                patches.blocks.extend(blocks(patch));
            }
        }
        patches
    };
    Ok((collect(|patch| &patch.sidecar_patch), collect(|patch| &patch.init_patch)))
}

impl NamedPatches<'_> {
    /// Applies all patches to a container, or none.
    pub(super) fn apply(&self, mut container: Value) -> Result<Value, InjectionError> {
        for block in &self.blocks {
            apply(&mut container, block)
                .map_err(|reason| InjectionError::Patch { names: self.names.clone(), reason })?;
        }
        Ok(container)
    }
}

fn apply(container: &mut Value, block: &JsonPatchBlock) -> Result<(), ContainerPatchError> {
    let mut operation = json!({"op": block.op, "path": block.path});
    if let Some(from) = &block.from {
        operation["from"] = from.as_str().into();
    }
    if let Some(value) = &block.value {
        operation["value"] =
            serde_json::from_str(value).map_err(|error| ContainerPatchError::Value(value.clone(), error))?;
    }
    let operation: PatchOperation = serde_json::from_value(operation)?;
    if block.op == "add" {
        add_parents(container, &block.path);
    }
    Ok(json_patch::patch(container, &[operation])?)
}

/// Creates the missing objects and lists on the path of an `add`.
fn add_parents(container: &mut Value, path: &str) {
    let parts: Vec<_> = path.split('/').skip(1).map(|part| part.replace("~1", "/").replace("~0", "~")).collect();
    let mut at = container;
    for pair in parts.windows(2) {
        let part = &pair[0];
        let next = &pair[1];
        let is_list = next == "-" || next.parse::<usize>().is_ok();
        let found = match at {
            Value::Object(fields) => {
                let field = fields.entry(part.clone()).or_insert(Value::Null);
                if field.is_null() {
                    *field = if is_list { json!([]) } else { json!({}) };
                }
                Some(field)
            }
            Value::Array(items) => part.parse::<usize>().ok().and_then(|index| items.get_mut(index)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
        };
        let Some(found) = found else { return };
        at = found;
    }
}
