//! Uses a resource's labels to determine where the resource was created, and whether it may be sent to other control planes.

use model::Resource;
use model::labels::{KDS_SYNC, ORIGIN, ORIGIN_GLOBAL, ZONE};

/// The value of the [`KDS_SYNC`] label that prevents a resource from being sent to other control planes.
const DISABLED: &str = "disabled";

/// Whether a resource was written on the global control plane.
pub(crate) fn is_of_global(resource: &Resource) -> bool {
    matches!(resource.label(ORIGIN), None | Some(ORIGIN_GLOBAL))
}

/// The zone in which a resource was created, taken from the resource's zone label. Without that label, the zone is taken from
/// the resource's name, which older versions of Kuma prefixed with `<zone>.`.
pub fn zone_of(resource: &Resource) -> &str {
    let of_name = || resource.key.name.split('.').next().unwrap_or_default();
    resource.label(ZONE).unwrap_or_else(of_name)
}

/// Whether the author has disabled synchronization for this resource.
pub(super) fn is_sync_disabled(resource: &Resource) -> bool {
    resource.label(KDS_SYNC) == Some(DISABLED)
}
