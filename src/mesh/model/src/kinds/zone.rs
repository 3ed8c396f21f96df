//! Zone: a zone control plane that a global control plane knows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::registered::{SpecType, proto};
use crate::codec::Codec;
use crate::schema::derive_schema;

/// A zone of a global control plane. It is created when the zone first connects.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Zone {
    /// Whether other zones may use its services. Default: `true`.
    pub enabled: Option<bool>,
}

impl Zone {
    /// Whether its resources are passed on to other zones.
    pub fn is_enabled(&self) -> bool {
        self.enabled.unwrap_or(true)
    }
}

impl SpecType for Zone {
    derive_schema!(Zone);
}

pub(crate) const CODEC: Codec = proto::<Zone>();
