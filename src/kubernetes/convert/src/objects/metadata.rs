//! Metadata, which all objects have.

use model::Labels;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

/// The length of a value in the API server, which writes some characters as escapes of six bytes.
pub fn stored_len(value: &Value) -> usize {
    let text = value.to_string();
    text.len() + escapes_len(&text)
}

/// How many bytes the escapes of the API server add to a JSON text.
pub fn escapes_len(text: &str) -> usize {
    5 * text.matches(['<', '>', '&', '\u{2028}', '\u{2029}']).count()
}

/// Metadata of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ObjectMeta {
    /// Its name; empty on a Pod that is being created, when it is generated.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// Its namespace; empty for cluster-scoped kinds.
    #[serde(deserialize_with = "or_default")]
    pub namespace: String,
    /// What tells it from another one of the same name.
    #[serde(deserialize_with = "or_default")]
    pub uid: String,
    /// Its version, by which the API server tells changes.
    #[serde(deserialize_with = "or_default")]
    pub resource_version: String,
    /// How often its spec changed.
    pub generation: i64,
    #[serde(deserialize_with = "or_default")]
    pub labels: Labels,
    /// Its annotations.
    #[serde(deserialize_with = "or_default")]
    pub annotations: Labels,
    /// Whose deletion deletes it.
    #[serde(deserialize_with = "or_default")]
    pub owner_references: Vec<OwnerReference>,
    /// When it was created.
    pub creation_timestamp: Option<String>,
    /// When its deletion was asked for.
    pub deletion_timestamp: Option<String>,
}

/// Whose deletion deletes an object.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OwnerReference {
    /// Group and version of its kind.
    pub api_version: String,
    pub kind: String,
    pub name: String,
    /// Its unique identifier.
    pub uid: String,
    /// Whether it is the one that controls the object.
    pub controller: Option<bool>,
    /// Whether it stays until the object is gone.
    pub block_owner_deletion: Option<bool>,
}

/// A document whose fields have other types than its kind says.
#[derive(Debug, thiserror::Error)]
#[error("the object cannot be read")]
pub struct BadObject(#[from] serde_json::Error);

/// Reads what is needed of an object.
///
/// # Errors
/// [`BadObject`] when a field has another type.
pub fn read<T: DeserializeOwned>(object: &Value) -> Result<T, BadObject> {
    Ok(T::deserialize(object)?)
}

/// Checks a value into which fields are written. [`read`] would also take a list of its fields.
pub(crate) fn check_object(value: &Value) -> Result<(), BadObject> {
    if value.is_array() { Err(BadObject(serde::de::Error::custom("expected an object, not a list"))) } else { Ok(()) }
}

/// Go writes `null` for what is empty.
pub(crate) fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
