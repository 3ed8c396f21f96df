//! The claims of tokens. Names of Kuma's own claims are capitalised; they are read case-insensitively.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Id of a token (`jti`); empty if it has none.
pub type TokenId = String;

/// Why the claims of a token cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ClaimError {
    /// The value of a claim has the wrong JSON type.
    #[error("{name}: {cause}")]
    WrongType { name: String, cause: serde_json::Error },
}

/// The claims of a type of token.
pub trait Claims: Serialize + Sized {
    /// Reads the claims of a verified token. Missing claims are empty.
    ///
    /// # Errors
    /// If a claim has the wrong type.
    fn read(claims: &Map<String, Value>) -> Result<Self, ClaimError>;
}

/// Claims of a user token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UserClaims {
    pub name: String,
    /// `null` if none were given.
    pub groups: Option<Vec<String>>,
}

/// Claims of a dataplane token. An empty claim restricts nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DataplaneClaims {
    /// Name of the Dataplane.
    pub name: String,
    pub mesh: String,
    /// Labels that the Dataplane must have, with the allowed values of each.
    pub tags: BTreeMap<String, Vec<String>>,
    /// `dataplane` or empty; ignored.
    #[serde(rename = "Type")]
    pub proxy_type: String,
    /// Value of the label `kuma.io/workload`.
    pub workload: String,
}

/// Claims of a zone token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ZoneClaims {
    pub zone: String,
    /// What the token may be used for; `null` if not given.
    pub scope: Option<Vec<String>>,
}

impl ZoneClaims {
    /// The scope with which a zone control plane connects to the global one. Kuma 3 has no other.
    pub const CONTROL_PLANE_SCOPE: &str = "cp";
}

impl Claims for UserClaims {
    fn read(claims: &Map<String, Value>) -> Result<Self, ClaimError> {
        Ok(Self { name: text(claims, "Name")?, groups: list(claims, "Groups")? })
    }
}

impl Claims for DataplaneClaims {
    fn read(claims: &Map<String, Value>) -> Result<Self, ClaimError> {
        Ok(Self {
            name: text(claims, "Name")?,
            mesh: text(claims, "Mesh")?,
            tags: parse_claim(claims, "Tags")?.unwrap_or_default(),
            proxy_type: text(claims, "Type")?,
            workload: text(claims, "Workload")?,
        })
    }
}

impl Claims for ZoneClaims {
    fn read(claims: &Map<String, Value>) -> Result<Self, ClaimError> {
        Ok(Self { zone: text(claims, "Zone")?, scope: list(claims, "Scope")? })
    }
}

/// The claim with this name in any case.
pub(super) fn claim<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| claims.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value))
}

fn parse_claim<T: serde::de::DeserializeOwned>(
    claims: &Map<String, Value>,
    name: &str,
) -> Result<Option<T>, ClaimError> {
    match claim(claims, name) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => {
            T::deserialize(value).map(Some).map_err(|cause| ClaimError::WrongType { name: name.to_owned(), cause })
        }
    }
}

pub(super) fn text(claims: &Map<String, Value>, name: &str) -> Result<String, ClaimError> {
    Ok(parse_claim(claims, name)?.unwrap_or_default())
}

fn list(claims: &Map<String, Value>, name: &str) -> Result<Option<Vec<String>>, ClaimError> {
    parse_claim(claims, name)
}
