//! How many instances of a service are ready in its zone. Callers of a MeshMultiZoneService divide their calls by it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::MeshServiceStatus;
use crate::labels::CAPACITY;
use crate::resource::Resource;

/// The ready instances of a service, and those that should be ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ServiceCapacity {
    /// The number of instances that get calls.
    pub ready: u32,
    /// The largest number that has been ready at once, without the instances that have been removed since.
    pub expected: u32,
}

impl ServiceCapacity {
    /// The capacity of a MeshService of this zone, or of a copy from another zone. Zones of Kuma do not publish it.
    pub fn from_service(service: &Resource) -> Option<Self> {
        if service.is_local() {
            return service.status::<MeshServiceStatus>()?.capacity;
        }
        let (ready, expected) = service.label(CAPACITY)?.split_once("-of-")?;
        Some(Self { ready: ready.parse().ok()?, expected: expected.parse().ok()? })
    }

    /// The value of the label [`CAPACITY`], such as `3-of-4`. Copies in other zones have no status, but keep their labels.
    pub fn to_label(self) -> String {
        format!("{}-of-{}", self.ready, self.expected)
    }

    /// The capacity of two services together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { ready: self.ready.saturating_add(other.ready), expected: self.expected.saturating_add(other.expected) }
    }
}
