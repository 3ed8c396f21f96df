//! Reads from the labels of a resource where it was created, and whether it may be sent to other control planes.

use model::Resource;
use model::labels::{KDS_SYNC, ORIGIN, ORIGIN_GLOBAL, ZONE};

/// The value of the label [`KDS_SYNC`] that keeps a resource in its own control plane.
const DISABLED: &str = "disabled";

/// Whether a resource was written on the global control plane.
pub(crate) fn is_of_global(resource: &Resource) -> bool {
    matches!(resource.label(ORIGIN), None | Some(ORIGIN_GLOBAL))
}

/// The zone in which a resource was created: the value of its zone label, or else the prefix that older releases put before
/// its name.
pub fn zone_of(resource: &Resource) -> &str {
    let of_name = || resource.key.name.split('.').next().unwrap_or_default();
    resource.label(ZONE).unwrap_or_else(of_name)
}

/// Whether the author has disabled synchronization for this resource.
pub(super) fn is_sync_disabled(resource: &Resource) -> bool {
    resource.label(KDS_SYNC) == Some(DISABLED)
}
