//! Reads and moves fields so that none is lost: a field that no conversion takes is an error.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::report::{Result, refuse, violation};

/// Old and new paths of fields. Names in a path are separated by dots.
pub(crate) type Moves<'a> = &'a [(&'a str, &'a str)];

/// Decodes the value of `field`. A missing value is an empty object.
pub(crate) fn decode<T: DeserializeOwned>(field: &str, value: &Value) -> Result<T> {
    let empty = json!({});
    serde_path_to_error::deserialize(if value.is_null() { &empty } else { value })
        .map_err(|error| violation(format!("{field}.{}", error.path()).trim_matches('.'), error.inner()))
}

/// The value at a path, if there is one.
pub(crate) fn get_mut<'a>(value: &'a mut Value, path: &str) -> Option<&'a mut Value> {
    path.split('.').try_fold(value, |value, name| value.get_mut(name))
}

/// The items of the list at a path, with their indexes.
pub(crate) fn items_mut<'a>(
    value: &'a mut Value,
    path: &str,
) -> impl Iterator<Item = (usize, &'a mut Value)> + use<'a> {
    get_mut(value, path).and_then(Value::as_array_mut).into_iter().flatten().enumerate()
}

/// The items of a list; none for other values.
pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Whether an object at any depth has a field with this name.
pub(crate) fn has_field(value: &Value, name: &str) -> bool {
    let mut inner = value.as_object().into_iter().flat_map(|fields| fields.values()).chain(items(value));
    value.get(name).is_some() || inner.any(|inner| has_field(inner, name))
}

/// Removes the value at a path, and the objects on that path that are then empty.
pub(crate) fn take(value: &mut Value, path: &str) -> Option<Value> {
    let fields = value.as_object_mut()?;
    let Some((name, rest)) = path.split_once('.') else { return fields.remove(path) };
    let inner = fields.get_mut(name)?;
    let taken = take(inner, rest);
    if *inner == json!({}) {
        fields.remove(name);
    }
    taken
}

/// Removes and decodes the value at a path in `field`.
pub(crate) fn take_as<T: DeserializeOwned + Default>(field: &str, value: &mut Value, path: &str) -> Result<T> {
    take(value, path).map_or_else(|| Ok(T::default()), |taken| decode(&format!("{field}.{path}"), &taken))
}

/// Sets the value at a path.
pub(crate) fn put(mut place: &mut Value, path: &str, value: impl Into<Value>) {
    for name in path.split('.') {
        if !place.is_object() {
            *place = json!({});
        }
        place = &mut place[name];
    }
    *place = value.into();
}

/// Moves fields into a new object. Of several for one path, the last is used.
pub(crate) fn move_fields(old: &mut Value, moves: Moves<'_>) -> Value {
    let mut new = json!({});
    for (from, to) in moves {
        match take(old, from) {
            // The new policies have fractions as strings.
            Some(Value::Number(number)) if number.is_f64() => put(&mut new, to, number.to_string()),
            Some(value) => put(&mut new, to, value),
            None => {}
        }
    }
    new
}

/// As [`move_fields`], and refuses the fields of `field` that remain.
pub(crate) fn move_all(field: &str, mut old: Value, moves: Moves<'_>) -> Result<Value> {
    let new = move_fields(&mut old, moves);
    match leaves(field, &old).into_iter().find(|_| !old.is_null() && old != json!({})) {
        Some((path, _)) => refuse(&path, "unknown field, or one without a successor: correct or remove it"),
        None => Ok(new),
    }
}

/// All values under `path` that have no fields, with their paths.
pub(crate) fn leaves<'a>(path: &str, value: &'a Value) -> Vec<(String, &'a Value)> {
    match value.as_object().filter(|fields| !fields.is_empty()) {
        Some(fields) => fields.iter().flat_map(|(name, inner)| leaves(&format!("{path}.{name}"), inner)).collect(),
        None => vec![(path.trim_start_matches('.').to_owned(), value)],
    }
}

/// Removes fields that are null, except in the values of JSON patches.
pub(crate) fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) if !fields.contains_key("op") => {
            let set = fields.into_iter().filter(|(_, inner)| !inner.is_null());
            set.map(|(name, inner)| (name, without_nulls(inner))).collect()
        }
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        other => other,
    }
}

/// Protobuf's JSON also has names in snake case. Keys that users choose are kept.
pub(crate) fn with_camel_case(value: Value) -> Value {
    let field = |(name, inner): (String, Value)| match name.split_once('_') {
        _ if ["match", "tags", "labels", "destination"].contains(&name.as_str()) => (name, inner),
        Some((first, rest)) => (format!("{first}{}", pascal_case(rest)), with_camel_case(inner)),
        None => (name, with_camel_case(inner)),
    };
    match value {
        Value::Object(fields) => fields.into_iter().map(field).collect(),
        Value::Array(items) => items.into_iter().map(with_camel_case).collect(),
        other => other,
    }
}

/// `gateway_error` and `gatewayError` become `GatewayError`.
pub(crate) fn pascal_case(name: &str) -> String {
    let letters = name.split('_').flat_map(str::char_indices);
    letters.map(|(i, letter)| if i == 0 { letter.to_ascii_uppercase() } else { letter }).collect()
}
