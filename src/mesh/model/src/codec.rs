//! From JSON to typed specs and back: one [`Codec`] a kind.

use std::sync::Arc;

use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::meta::Labels;
use crate::resource::Spec;
use crate::schema::Schema;
use crate::violation::Violations;

/// A spec that was refused.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    /// The JSON does not have the shape of the kind.
    #[error("{0}")]
    Malformed(String),
    /// The JSON violates the schema or the rules of the kind.
    #[error("{0}")]
    Invalid(Violations),
}

impl DecodeError {
    fn from_json(error: serde_json::Error) -> Self {
        Self::Malformed(error.to_string())
    }

    fn from_field(parent: &str, error: serde_path_to_error::Error<serde_json::Error>) -> Self {
        let path = error.path().to_string();
        let parts = [parent, path.trim_start_matches('.')];
        let field = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(".");
        let why = error.into_inner();
        Self::Malformed(if field.is_empty() { why.to_string() } else { format!("{field}: {why}") })
    }
}

/// The functions of a kind that turn documents into typed specs. Plain function pointers, so that
/// descriptors are constants.
#[derive(Clone, Copy, Debug)]
pub struct Codec {
    /// The schema of a spec; `None` for kinds without one.
    pub shape: fn() -> Option<&'static Schema>,
    /// The JSON Schema of a spec, for documentation.
    pub describe: fn(&mut SchemaGenerator) -> schemars::Schema,
    /// The JSON Schema of a status.
    pub describe_status: fn(&mut SchemaGenerator) -> schemars::Schema,
    /// Fills the structural defaults of the schema into a raw spec.
    pub default: fn(&mut Value),
    /// Checks a raw, defaulted spec against the schema (Kuma's OpenAPI validation).
    pub schema: fn(&Value) -> Violations,
    /// Decodes the raw spec: unknown fields are dropped, the result's JSON is canonical.
    pub decode: fn(Value) -> Result<Spec, DecodeError>,
    /// Decodes a status.
    pub decode_status: fn(Value) -> Result<Spec, DecodeError>,
    /// Reads the canonical text of a spec again, as it was stored. It is not made anew.
    pub restore: fn(&str) -> Result<Spec, DecodeError>,
    /// Reads the canonical text of a status again.
    pub restore_status: fn(&str) -> Result<Spec, DecodeError>,
    /// The kind's own rules, on a decoded spec. All violations are returned.
    pub validate: fn(&Document<'_>) -> Violations,
    /// The rules for replacing a stored spec, which comes first, with a new one.
    pub validate_update: fn(&Spec, &Spec) -> Violations,
    /// Deprecation warnings for a decoded spec.
    pub warn: fn(&Document<'_>) -> Vec<String>,
}

/// What a kind's own validation sees.
#[derive(Debug)]
pub struct Document<'a> {
    /// Mesh of the resource, empty for global kinds.
    pub mesh: &'a str,
    /// Name of the resource.
    pub name: &'a str,
    /// Labels as they will be stored, as far as they are known.
    pub labels: &'a Labels,
    /// The decoded spec.
    pub spec: &'a Spec,
}

impl Codec {
    /// Default, schema check, decode: what a spec passes on its way in, before its own rules.
    ///
    /// # Errors
    /// Schema violations, or the reason why the JSON has not the shape of the kind.
    pub fn admit(&self, mut raw: Value) -> Result<Spec, DecodeError> {
        (self.default)(&mut raw);
        let violations = (self.schema)(&raw);
        if !violations.is_empty() {
            return Err(DecodeError::Invalid(violations));
        }
        (self.decode)(raw)
    }
}

/// Decodes into `T` and keeps `T`'s own JSON as the canonical text.
///
/// # Errors
/// [`DecodeError::Malformed`] with the path of the field and serde's words.
pub fn decode<T: DeserializeOwned + Serialize + Send + Sync + 'static>(raw: Value) -> Result<Spec, DecodeError> {
    decode_field::<T>("", raw)
}

/// As [`decode`], for JSON that is in the field `parent` of a resource.
///
/// # Errors
/// [`DecodeError::Malformed`] with the path of the field and serde's words.
pub fn decode_field<T>(parent: &str, raw: Value) -> Result<Spec, DecodeError>
where
    T: DeserializeOwned + Serialize + Send + Sync + 'static,
{
    check_depth(parent, &raw)?;
    let typed: T = deserialize(parent, raw)?;
    Ok(Spec::new(serde_json::to_string(&typed).map_err(DecodeError::from_json)?.into(), Arc::new(typed)))
}

/// The only deserializer of a kind: the compiler generates the code of all its types again for each further one.
fn deserialize<T: DeserializeOwned>(parent: &str, raw: Value) -> Result<T, DecodeError> {
    serde_path_to_error::deserialize(raw).map_err(|error| DecodeError::from_field(parent, error))
}

fn check_depth(parent: &str, raw: &Value) -> Result<(), DecodeError> {
    if is_deeper_than(raw, DEPTH_MAX) {
        let field = if parent.is_empty() { "spec" } else { parent };
        return Err(DecodeError::Malformed(format!("{field}: must not have more than {DEPTH_MAX} levels")));
    }
    Ok(())
}

/// Levels of objects and lists in a spec. Parsers take 128, and lists, events and reviews add their own.
const DEPTH_MAX: usize = 40;

fn is_deeper_than(value: &Value, levels: usize) -> bool {
    match value {
        Value::Object(fields) => levels == 0 || fields.values().any(|field| is_deeper_than(field, levels - 1)),
        Value::Array(items) => levels == 0 || items.iter().any(|item| is_deeper_than(item, levels - 1)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// Reads text that [`decode`] made. Text of an earlier release may not be what this one would make; it
/// is kept as it is.
///
/// # Errors
/// [`DecodeError::Malformed`] with serde's words.
pub fn restore<T: DeserializeOwned + Serialize + Send + Sync + 'static>(text: &str) -> Result<Spec, DecodeError> {
    let typed: T = deserialize("", serde_json::from_str(text).map_err(DecodeError::from_json)?)?;
    Ok(Spec::new(text.into(), Arc::new(typed)))
}

/// For kinds without status.
///
/// # Errors
/// Always.
pub fn no_status(_: Value) -> Result<Spec, DecodeError> {
    Err(DecodeError::Malformed("this kind has no status".to_owned()))
}

/// For kinds without status.
///
/// # Errors
/// Always.
pub fn no_stored_status(_: &str) -> Result<Spec, DecodeError> {
    no_status(Value::Null)
}

/// A codec that keeps any JSON as it is: for kinds whose typed spec is not known to this build.
pub const OPAQUE: Codec = Codec {
    shape: || None,
    describe: Value::json_schema,
    describe_status: Value::json_schema,
    default: |_| {},
    schema: |_| Violations::new(),
    decode: decode::<Value>,
    decode_status: decode::<Value>,
    restore: restore::<Value>,
    restore_status: restore::<Value>,
    validate: |_| Violations::new(),
    validate_update: |_, _| Violations::new(),
    warn: |_| Vec::new(),
};

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_kind_takes_a_spec_that_is_too_deep_to_be_read_again() {
        let deep = (0..=DEPTH_MAX).fold(json!(1), |inner, _| json!({"a": inner}));
        for kind in crate::registry::KINDS {
            assert!((kind.codec.decode)(deep.clone()).unwrap_err().to_string().contains("levels"), "{kind}");
        }
    }
}
