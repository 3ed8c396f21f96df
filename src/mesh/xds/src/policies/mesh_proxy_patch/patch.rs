//! Modifies a message in its JSON form, by merging or by JSON Patch (RFC 6902).

use std::sync::OnceLock;

use json_patch::PatchOperation;
use model::kinds::mesh_proxy_patch::{JsonPatch, PatchOp};
use prost::{Message, Name};
use serde_json::{Value, json};

use super::budget::{Budget, DEPTH_MAX, USUAL_RESOURCES, levels};
use super::error::{PatchError, PointerError};
use super::fields::TouchedFields;
use super::merge::merge_fields;
use crate::constraints::{self, BrokenConstraint};
use crate::envoy::Any;
use crate::envoy::hcm::{HttpFilter, http_filter};
use crate::envoy::listener::{Filter, filter};
use crate::json::{bytes_to_json, descriptor, from_json, to_json};

/// Fields with keys and with other values of Secrets. Answers of the API hide these values where they belong, but could
/// not in a name or in an error.
const SECRET_FIELDS: [&str; 2] = ["privateKey", "inlineBytes"];

/// A modification of a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change<'a> {
    /// YAML of a message to merge.
    pub(super) value: &'a Option<String>,
    /// Or JSON Patch operations.
    pub(super) json_patches: &'a Option<Vec<JsonPatch>>,
    pub(super) parsed: &'a ParsedValue,
    pub(super) budget: &'a Budget,
}

/// Parses the YAML of a message. It is charged to the budget first: the two bytes `{}` can become a message of two kilobytes.
pub(super) fn parse_message<T: Message + Name + Default>(yaml: &str, budget: &Budget) -> Result<T, PatchError> {
    let json = model::yaml::read(yaml)?;
    budget.add("", &json)?;
    Ok(from_json(&json)?)
}

/// The value of a modification, once it is needed.
#[derive(Debug, Default)]
pub(super) struct ParsedValue(OnceLock<Result<Parsed, PatchError>>);

#[derive(Debug)]
struct Parsed {
    encoded: Vec<u8>,
    /// With the standard spelling of fields.
    json: Value,
    /// What each use takes from a budget.
    len: usize,
    /// Whether it keeps the constraints of Envoy as a whole message.
    constraints: Result<(), BrokenConstraint>,
}

impl<'a> Change<'a> {
    /// The value as a message, perhaps only the part of it that changes. `T` is the same in all calls.
    fn parse<T: Message + Name + Default>(&self) -> Result<&'a Parsed, PatchError> {
        let parsed = self.parsed.0.get_or_init(|| {
            let budget = Budget::for_resources(USUAL_RESOURCES);
            let message: T = parse_message(self.value.as_deref().ok_or(PatchError::MissingValue)?, &budget)?;
            Ok(Parsed {
                encoded: message.encode_to_vec(),
                json: to_json(&message)?,
                len: budget.added(),
                constraints: constraints::check(&message),
            })
        });
        parsed.as_ref().map_err(PatchError::clone)
    }

    /// The same, to be added to a message.
    fn spend<T: Message + Name + Default>(&self) -> Result<&'a Parsed, PatchError> {
        let parsed = self.parse::<T>()?;
        self.budget.add_len(parsed.len).map(|()| parsed)
    }

    /// The name in the value.
    pub(super) fn name<T: Message + Name + Default>(&self) -> Result<&'a str, PatchError> {
        Ok(self.parse::<T>()?.json["name"].as_str().unwrap_or_default())
    }

    /// The value as a whole message, which must keep the constraints of Envoy.
    pub(super) fn read<T: Message + Name + Default>(&self) -> Result<T, PatchError> {
        let parsed = self.spend::<T>()?;
        parsed.constraints.clone()?;
        Ok(T::decode(&*parsed.encoded)?)
    }

    /// What [`Self::apply`] reads or changes.
    pub(super) fn fields<T: Message + Name + Default>(&self) -> Result<TouchedFields<'a>, PatchError> {
        Ok(match self.json_patches {
            Some(patches) => TouchedFields::from_operations(patches),
            None => TouchedFields::from_merge(&self.parse::<T>()?.json),
        })
    }

    /// The modified message.
    pub(super) fn apply<T: Message + Name + Default>(&self, message: &T) -> Result<T, PatchError> {
        let name = T::full_name();
        let (touched, others) = self.fields::<T>()?.split(&name, &message.encode_to_vec());
        let mut json = bytes_to_json(&name, &touched)?;
        self.budget.convert(&json)?;
        match self.json_patches {
            Some(patches) => apply_patches(&mut json, patches, self.budget)?,
            None => merge_fields(descriptor(&name).ok().as_ref(), &mut json, self.spend::<T>()?.json.clone()),
        }
        let mut patched: T = from_json(&json)?;
        patched.merge(&*others)?;
        Ok(patched)
    }

    /// Modifies the configuration inside the filter `T`. Without one in the change, the filter stays as it is.
    pub(super) fn apply_to_config<T: ConfiguredFilter>(&self, filter: &T) -> Result<T, PatchError> {
        let mut reduced = filter.clone();
        let packed = reduced.config_mut().ok_or(PatchError::NoTypedConfig)?;
        let (fields, change) = match self.json_patches {
            Some(patches) => (TouchedFields::from_operations(patches), &Value::Null),
            None => match self.spend::<T>()?.json.get("typedConfig") {
                Some(change) => (TouchedFields::from_merge(change), change),
                None => return Ok(reduced),
            },
        };
        let name = packed.type_url.rsplit('/').next().unwrap_or_default().to_owned();
        let (touched, others) = fields.split(&name, &packed.value);
        packed.value = touched;
        let mut json = to_json(&reduced)?;
        self.budget.convert(&json)?;
        let config = &mut json["typedConfig"];
        match self.json_patches {
            Some(patches) => apply_patches(config, patches, self.budget)?,
            None if change["@type"] == config["@type"] => {
                merge_fields(descriptor(&name).ok().as_ref(), config, change.clone())
            }
            None => {
                let target = config["@type"].to_string();
                let patch = change["@type"].to_string();
                return Err(PatchError::DifferentType { target, patch });
            }
        }
        let mut patched: T = from_json(&json)?;
        patched.config_mut().into_iter().for_each(|packed| packed.value.extend_from_slice(&others));
        Ok(patched)
    }
}

/// A network filter or an HTTP filter.
pub(super) trait ConfiguredFilter: Message + Name + Default + Clone {
    /// Its `typed_config`.
    fn config_mut(&mut self) -> Option<&mut Any>;
}

impl ConfiguredFilter for Filter {
    fn config_mut(&mut self) -> Option<&mut Any> {
        let Some(filter::ConfigType::TypedConfig(config)) = &mut self.config_type else { return None };
        Some(config)
    }
}

impl ConfiguredFilter for HttpFilter {
    fn config_mut(&mut self) -> Option<&mut Any> {
        let Some(http_filter::ConfigType::TypedConfig(config)) = &mut self.config_type else { return None };
        Some(config)
    }
}

/// Applies JSON Patch with three differences to RFC 6902: removing an absent value does nothing, adding
/// creates missing parents, and negative indices count from the end.
fn apply_patches(json: &mut Value, patches: &[JsonPatch], budget: &Budget) -> Result<(), PatchError> {
    for patch in patches {
        if let Some((field, error)) = find_invalid_pointer(patch) {
            return Err(PatchError::Pointer { field, error });
        }
        let path = resolve(json, &patch.path);
        let from = patch.from.as_ref().map(|from| resolve(json, from));
        let source = from
            .as_ref()
            .filter(|_| matches!(patch.op, PatchOp::Copy | PatchOp::Move))
            .and_then(|from| json.pointer(from))
            .unwrap_or(&Value::Null);
        if has_secret(source) {
            return Err(PatchError::Pointer { field: "from", error: PointerError::LeadsToSecret });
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
        let operation: PatchOperation =
            serde_json::from_value(operation).map_err(|e| PatchError::Operation(e.to_string()))?;
        json_patch::patch(json, &[operation]).map_err(|e| PatchError::Operation(e.to_string()))?;
    }
    Ok(())
}

/// A pointer is read again for each of its levels, and for each message.
const POINTER_LEN_MAX: usize = 1024;

/// The field of an operation that is wrong for every message, and why.
pub(super) fn find_invalid_pointer(patch: &JsonPatch) -> Option<(&'static str, PointerError)> {
    let from = patch.from.as_deref().unwrap_or_default();
    if from.split('/').any(|part| SECRET_FIELDS.contains(&camel_case(part).as_str())) {
        return Some(("from", PointerError::LeadsToSecret));
    }
    [("path", &*patch.path), ("from", from)].into_iter().find_map(|(field, path)| {
        if levels(path) > DEPTH_MAX {
            return Some((field, PointerError::TooDeep { levels_max: DEPTH_MAX }));
        }
        (path.len() > POINTER_LEN_MAX).then_some((field, PointerError::TooLong { len_max: POINTER_LEN_MAX }))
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
