//! The node metadata of a proxy.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// A JSON object, kept as text. Each replica has that of every proxy and rarely reads it. Parsed, it is seven times as large.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeMetadata(Arc<str>);

impl NodeMetadata {
    pub fn new(fields: &Map<String, Value>) -> Self {
        Self(serde_json::to_string(fields).unwrap_or_default().into())
    }

    pub fn parse(&self) -> Map<String, Value> {
        serde_json::from_str(&self.0).unwrap_or_default()
    }

    /// The text with this key in `dynamicMetadata`.
    pub fn find_dynamic(&self, key: &str) -> Option<String> {
        let fields = self.0.contains(key).then(|| self.parse())?;
        fields.get("dynamicMetadata")?.get(key)?.as_str().map(str::to_owned)
    }

    pub(super) fn has_feature(&self, flag: &str) -> bool {
        #[derive(Deserialize)]
        struct Listed {
            features: Vec<Value>,
        }
        let has_flag = |listed: Listed| listed.features.iter().any(|feature| feature == flag);
        self.0.contains(flag) && serde_json::from_str(&self.0).is_ok_and(has_flag)
    }
}

impl Serialize for NodeMetadata {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.parse().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeMetadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Map::deserialize(deserializer).map(|fields| Self::new(&fields))
    }
}
