//! Rewrites the JSON that users write to protobuf's standard form, and locates its errors.
//!
//! Envoy also accepts enum values in lower case, quoted booleans, one item in place of a list, and durations and wrapped
//! values as objects. Kuma also accepts Go's durations.

use model::kinds::duration::{GoDuration, ProtoDuration};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

/// An invalid part of a message.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", path.trim_start_matches('.'))]
pub(super) struct InvalidField {
    path: String,
    reason: String,
}

impl InvalidField {
    fn new(reason: impl Into<String>) -> Self {
        Self { path: String::new(), reason: reason.into() }
    }

    fn in_field(self, name: &str) -> Self {
        Self { path: format!(".{name:.100}{}", self.path), ..self }
    }

    fn in_item(self, index: usize) -> Self {
        Self { path: format!("[{index}]{}", self.path), ..self }
    }
}

/// Normalizes a message and everything in it.
pub(super) fn message(descriptor: &MessageDescriptor, json: &mut Value) -> Result<(), InvalidField> {
    match (descriptor.full_name().strip_prefix("google.protobuf."), &mut *json) {
        (None, Value::Object(given)) => return fields(descriptor, given),
        (Some("Any"), Value::Object(given)) => return packed(given),
        (None | Some("Any"), _) => return Err(InvalidField::new("expected an object")),
        (Some("Duration"), _) => {
            if let Some(nanos) = duration_nanos(json) {
                *json = ProtoDuration { nanos }.to_string().into();
            }
        }
        (Some(_), _) => {
            // Wrappers such as `BoolValue`.
            if let Some(inner) = descriptor.get_field_by_name("value") {
                if let Some(wrapped) = json.get_mut("value") {
                    *json = wrapped.take();
                }
                value(&inner.kind(), json)?;
            }
        }
    }
    parse(descriptor, json)
}

fn parse(descriptor: &MessageDescriptor, json: &Value) -> Result<(), InvalidField> {
    DynamicMessage::deserialize(descriptor.clone(), json).map(drop).map_err(|why| InvalidField::new(why.to_string()))
}

fn packed(given: &mut Map<String, Value>) -> Result<(), InvalidField> {
    let Some(Value::String(url)) = given.remove("@type") else {
        return Err(InvalidField::new("is required").in_field("@type"));
    };
    let Some(descriptor) = url.rsplit_once('/').and_then(|(_, name)| super::descriptor(name).ok()) else {
        let reason =
            format!("unknown type {url:.200}; for an extension of another Envoy build, use xds.type.v3.TypedStruct");
        return Err(InvalidField::new(reason).in_field("@type"));
    };
    // Well-known types have their own JSON form.
    if descriptor.package_name() != "google.protobuf" {
        fields(&descriptor, given)?;
    }
    given.insert("@type".to_owned(), url.into());
    Ok(())
}

fn fields(descriptor: &MessageDescriptor, given: &mut Map<String, Value>) -> Result<(), InvalidField> {
    given.iter_mut().try_for_each(|(name, json)| {
        match descriptor.get_field_by_json_name(name).or_else(|| descriptor.get_field_by_name(name)) {
            Some(known) => field(&known, json),
            None => Err(unknown_field(descriptor, name)),
        }
        .map_err(|error| error.in_field(name))
    })
}

fn unknown_field(descriptor: &MessageDescriptor, name: &str) -> InvalidField {
    const TYPOS_MAX: usize = 3;
    let similar = descriptor.fields().filter(|field| field.name().len().abs_diff(name.len()) <= 2 * TYPOS_MAX);
    let names = similar.flat_map(|field| [field.json_name().to_owned(), field.name().to_owned()]);
    match names.map(|known| (strsim::levenshtein(name, &known), known)).min() {
        Some((..=TYPOS_MAX, nearest)) => InvalidField::new(format!("unknown field, did you mean {nearest:?}?")),
        Some(_) | None => InvalidField::new(format!("unknown field of {}", descriptor.full_name())),
    }
}

fn field(field: &FieldDescriptor, json: &mut Value) -> Result<(), InvalidField> {
    if json.is_null() {
        return Ok(());
    }
    if field.is_list() && !json.is_array() {
        *json = Value::Array(vec![json.take()]);
    }
    let kind = field.kind();
    match (&kind, &mut *json) {
        (Kind::Message(entry), Value::Object(entries)) if field.is_map() => {
            let kind = entry.map_entry_value_field().kind();
            entries.iter_mut().try_for_each(|(key, entry)| value(&kind, entry).map_err(|error| error.in_field(key)))?;
        }
        (_, Value::Array(items)) if field.is_list() => {
            items
                .iter_mut()
                .enumerate()
                .try_for_each(|(i, item)| value(&kind, item).map_err(|error| error.in_item(i)))?;
        }
        (_, single) => value(&kind, single)?,
    }
    if kind.as_message().is_some() { Ok(()) } else { parse(field.parent_message(), &json!({field.name(): json})) }
}

fn value(kind: &Kind, json: &mut Value) -> Result<(), InvalidField> {
    match (kind, json.as_str()) {
        (Kind::Message(descriptor), _) => return message(descriptor, json),
        (Kind::Bool, Some(text @ ("true" | "false"))) => *json = Value::Bool(text == "true"),
        (Kind::Enum(choices), Some(text)) => {
            let Some(choice) = choices.values().find(|choice| choice.name().eq_ignore_ascii_case(text)) else {
                let names: Vec<_> = choices.values().map(|choice| choice.name().to_owned()).collect();
                return Err(InvalidField::new(format!("must be one of {}", names.join(", "))));
            };
            *json = choice.name().into();
        }
        _ => {}
    }
    Ok(())
}

/// Reads `1h30m` or `{seconds: 1, nanos: 2}`.
fn duration_nanos(json: &Value) -> Option<i64> {
    if let Some(text) = json.as_str() {
        return text.parse::<GoDuration>().ok().map(|duration| duration.nanos);
    }
    json.as_object()?.iter().try_fold(0_i64, |sum, (unit, count)| {
        let (_, nanos) = [("seconds", 1_000_000_000), ("nanos", 1)].into_iter().find(|(name, _)| name == unit)?;
        sum.checked_add(count.as_i64().or_else(|| count.as_str()?.parse().ok())?.checked_mul(nanos)?)
    })
}
