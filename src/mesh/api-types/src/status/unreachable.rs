//! Replicas and zones that did not answer. Responses list them in the field `unknown`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A replica or zone that did not answer, so that nothing is known about its proxies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum UnreachablePeer {
    /// A replica of a control plane.
    Replica {
        /// Its zone; only set by a global control plane.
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

impl UnreachablePeer {
    /// The zone, or that of the replica; empty for a replica of the control plane that responds.
    pub fn zone(&self) -> &str {
        let (Self::Replica { zone, .. } | Self::Zone { zone, .. }) = self;
        zone
    }

    /// Why it did not answer.
    pub fn why(&self) -> &str {
        let (Self::Replica { why, .. } | Self::Zone { why, .. }) = self;
        why
    }

    /// Whether it is this zone, and the zone is unreachable. A zone of Kuma that cannot answer still syncs its resources.
    pub fn is_cut_off(&self, name: &str) -> bool {
        matches!(self, Self::Zone { zone, unsupported: false, .. } if zone == name)
    }

    /// Sets the zone, as the global control plane shows it.
    #[must_use]
    pub fn in_zone(mut self, name: &str) -> Self {
        let (Self::Replica { zone, .. } | Self::Zone { zone, .. }) = &mut self;
        name.clone_into(zone);
        self
    }
}
