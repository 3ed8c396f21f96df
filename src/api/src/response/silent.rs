//! Who did not answer.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Who did not answer, so that nothing is known of its proxies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Silent {
    /// A replica of a control plane.
    Replica {
        /// Its zone; only a global control plane tells it.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        zone: String,
        id: u64,
        address: String,
        why: String,
    },
    /// A whole zone.
    Zone {
        zone: String,
        why: String,
        /// Set by `/faults` if the zone is connected, but runs Kuma and cannot be asked.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unsupported: bool,
    },
}

/// Why an answer counts as none: it does not have the expected shape.
pub(crate) fn not_understood(error: serde_json::Error) -> String {
    format!("its answer is not understood ({})", server::limits::short_reason(&error))
}

impl Silent {
    /// Whether it is this zone, and the zone is unreachable. A zone of Kuma that cannot answer still syncs its resources.
    pub(crate) fn is_cut_off(&self, name: &str) -> bool {
        matches!(self, Self::Zone { zone, unsupported: false, .. } if zone == name)
    }

    /// The same as the global control plane shows it.
    pub(crate) fn in_zone(self, of: &str) -> Self {
        match self {
            Self::Replica { id, address, why, .. } => Self::Replica { zone: of.to_owned(), id, address, why },
            Self::Zone { why, unsupported, .. } => Self::Zone { zone: of.to_owned(), why, unsupported },
        }
    }
}
