//! Codecs of typed kinds, made from what each kind says of itself.

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::codec::{Codec, DecodeError, Document, decode, decode_field, no_status, no_stored_status, restore};
use crate::envoy::placeholder;
use crate::resource::Spec;
use crate::schema::Schema;
use crate::violation::Violations;

/// The spec of a kind: its schema and its rules.
pub(crate) trait SpecType: DeserializeOwned + Serialize + JsonSchema + Send + Sync + 'static {
    /// Its schema; `None` for kinds that users cannot write.
    fn schema() -> Option<&'static Schema> {
        None
    }

    /// Adds all violations, with the paths and words of the reference.
    fn check(&self, _violations: &mut Violations) {}

    /// Adds the violations that depend on the name or the labels.
    fn check_document(&self, _document: &Document<'_>, _violations: &mut Violations) {}

    /// Deprecation warnings of a resource with this spec.
    fn warnings(&self, _document: &Document<'_>) -> Vec<String> {
        Vec::new()
    }
}

/// A codec of a plugin kind without a status.
pub(crate) const fn plain<T: SpecType>() -> Codec {
    Codec {
        shape: T::schema,
        describe: T::json_schema,
        describe_status: Value::json_schema,
        default: |raw| {
            if let Some(schema) = T::schema() {
                schema.fill(raw);
            }
        },
        schema: |raw| T::schema().map(|schema| schema.violations(raw)).unwrap_or_default(),
        decode: |raw| decode_field::<T>("spec", raw),
        decode_status: no_status,
        restore: restore::<T>,
        restore_status: no_stored_status,
        validate: |document| {
            let mut violations = check_rules::<T>(document);
            if let Err(reserved) = placeholder::check(document.spec.json()) {
                violations.add("spec", reserved.to_string());
            }
            violations
        },
        validate_update: |_, _| Violations::new(),
        warn: |document| document.spec.get::<T>().map(|spec| spec.warnings(document)).unwrap_or_default(),
    }
}

/// A codec of a plugin kind with a status.
pub(crate) const fn with_status<T, S>() -> Codec
where
    T: SpecType,
    S: DeserializeOwned + Serialize + JsonSchema + Send + Sync + 'static,
{
    Codec {
        decode_status: |raw| decode_field::<S>("status", raw),
        restore_status: restore::<S>,
        describe_status: S::json_schema,
        ..plain::<T>()
    }
}

/// A codec of a protobuf-born kind: `null` means absent, and the schema only says which fields exist.
pub(crate) const fn proto<T: SpecType>() -> Codec {
    Codec {
        decode: decode_proto::<T>,
        default: |_| {},
        schema: |_| Violations::new(),
        validate: check_rules::<T>,
        ..plain::<T>()
    }
}

fn check_rules<T: SpecType>(document: &Document<'_>) -> Violations {
    let mut violations = Violations::new();
    if let Some(spec) = document.spec.get::<T>() {
        spec.check(&mut violations);
        spec.check_document(document, &mut violations);
    }
    violations
}

fn decode_proto<T: SpecType>(mut raw: Value) -> Result<Spec, DecodeError> {
    drop_nulls(&mut raw);
    decode::<T>(raw)
}

/// Removes null fields. The free-form `metadata` of an insight keeps them.
pub fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            for (name, field) in fields {
                if name != "metadata" {
                    drop_nulls(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
