//! Config: the records that the control plane keeps for itself, such as its cluster ID.
//!
//! A Config holds one text. A [`Record`] gives it a name, a type and a format.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::marker::PhantomData;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Serialize};

use super::registered::{SpecType, proto};
use crate::codec::Codec;
use crate::registry::CONFIG;
use crate::{Key, Resource, Spec};

/// Name of the Config with the ID of a group of control planes. A zone has the ID of its global control plane.
pub const CLUSTER_ID: &str = "kuma-cluster-id";

/// The record named [`CLUSTER_ID`].
pub const CLUSTER_ID_RECORD: Record<String, TextFormat> = Record::fixed(CLUSTER_ID);

/// Name of the Config with the time at which the resources of Kuma were taken over.
pub const IMPORTED_AT: &str = "imported-from-kuma";

/// Name of the Config that lists the current and the recently replaced `ipam.*.cidr` ranges, separated by spaces.
pub const VIRTUAL_RANGES: &str = "kuma-virtual-ranges";

/// The record named [`VIRTUAL_RANGES`].
pub const VIRTUAL_RANGES_RECORD: Record<BTreeSet<String>, WordsFormat> = Record::fixed(VIRTUAL_RANGES);

/// Name of the Config that tells proxies when to fetch the CA and the addresses of the control plane again. It has the version
/// of the CA, a space, and the hosts of the replicas separated by commas. With the operator's own certificate, it has 0 and a hash.
pub const ANNOUNCEMENT_FOR_PROXIES: &str = "control-plane-ca-version";

/// The record named [`ANNOUNCEMENT_FOR_PROXIES`].
pub const ANNOUNCEMENT_RECORD: Record<String, TextFormat> = Record::fixed(ANNOUNCEMENT_FOR_PROXIES);

/// Name of the Config in which a global control plane sends the update of its CA to its zones.
pub const CA_UPDATE_FOR_ZONES: &str = "global-control-plane-ca";

/// How the names of the Configs begin that each record one write of a user.
pub const HISTORY_PREFIX: &str = "kuma-history-";

/// How the content of a Config begins that records a revoked user. A feature of a release is recognized by the spec alone.
pub const REVOKED_USER_TAG: &str = "revoked user: ";

/// Whether this is the record of a write. It is never rewritten, because its version is the revision of the write.
pub fn is_history(key: &Key) -> bool {
    key.kind == CONFIG && key.name.starts_with(HISTORY_PREFIX)
}

/// Spec of a Config.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Config {
    /// The content, as its reader defines it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub config: String,
}

impl SpecType for Config {}

pub(crate) const CODEC: Codec = proto::<Config>();

/// The Config that stores a `T` in the format `F`.
///
/// Reading never substitutes a default: each reader decides what a missing or unreadable record means.
pub struct Record<T, F = JsonFormat> {
    name: Cow<'static, str>,
    content: PhantomData<fn(F) -> T>,
}

impl<T, F: RecordFormat<T>> Record<T, F> {
    /// A record of which a store has only one.
    pub const fn fixed(name: &'static str) -> Self {
        Self { name: Cow::Borrowed(name), content: PhantomData }
    }

    /// A record whose name contains its subject, such as a mesh or a token.
    pub fn named(name: String) -> Self {
        Self { name: Cow::Owned(name), content: PhantomData }
    }

    /// The key of the Config.
    pub fn key(&self) -> Key {
        Key::global(CONFIG, &self.name)
    }

    /// Builds the spec that stores `value`.
    ///
    /// # Errors
    /// If the value cannot be encoded.
    pub fn encode(&self, value: &T) -> serde_json::Result<Spec> {
        Spec::from_typed(Config { config: F::encode(value)? })
    }

    /// Reads the value in a spec; `None` if it is unreadable.
    pub fn decode(&self, spec: &Spec) -> Option<T> {
        self.try_decode(spec).ok()?
    }

    /// Reads the value in a spec; `None` if the spec is not that of a Config.
    ///
    /// # Errors
    /// If the text is not a `T` in this format.
    pub fn try_decode(&self, spec: &Spec) -> serde_json::Result<Option<T>> {
        spec.get::<Config>().map(|stored| F::decode(&stored.config)).transpose()
    }

    /// Reads a record that was found in a list; `None` if it is unreadable. The caller checks the name.
    pub fn parse(resource: &Resource) -> Option<T> {
        F::decode(record_text(resource)?).ok()
    }
}

/// The stored text of a record, for readers that avoid the cost of decoding it; `None` if the resource is no Config.
pub fn record_text(resource: &Resource) -> Option<&str> {
    resource.spec::<Config>().map(|stored| stored.config.as_str())
}

/// How a value is written as the text of a Config. The texts are stored, so a format never changes.
pub trait RecordFormat<T> {
    /// Writes a value as text.
    ///
    /// # Errors
    /// If the format cannot represent the value.
    fn encode(value: &T) -> serde_json::Result<String>;

    /// Reads a text.
    ///
    /// # Errors
    /// If the text is not a `T` in this format.
    fn decode(text: &str) -> serde_json::Result<T>;
}

/// The format of compact JSON.
pub struct JsonFormat;

impl<T: Serialize + DeserializeOwned> RecordFormat<T> for JsonFormat {
    fn encode(value: &T) -> serde_json::Result<String> {
        serde_json::to_string(value)
    }

    fn decode(text: &str) -> serde_json::Result<T> {
        serde_json::from_str(text)
    }
}

/// The format of [`Display`] and [`FromStr`], without quotes.
pub struct TextFormat;

impl<T: Display + FromStr<Err: Display>> RecordFormat<T> for TextFormat {
    fn encode(value: &T) -> serde_json::Result<String> {
        Ok(value.to_string())
    }

    fn decode(text: &str) -> serde_json::Result<T> {
        text.parse().map_err(serde_json::Error::custom)
    }
}

/// The format of sorted words, separated by spaces.
pub struct WordsFormat;

impl RecordFormat<BTreeSet<String>> for WordsFormat {
    fn encode(words: &BTreeSet<String>) -> serde_json::Result<String> {
        Ok(Vec::from_iter(words.iter().map(String::as_str)).join(" "))
    }

    fn decode(text: &str) -> serde_json::Result<BTreeSet<String>> {
        Ok(text.split_whitespace().map(str::to_owned).collect())
    }
}
