//! What the labels of a resource say of where it comes from, and whether it may leave.

use model::Resource;
use model::labels::{KDS_SYNC, ORIGIN, ORIGIN_GLOBAL, ZONE};

/// Value of [`KDS_SYNC`] with which a resource stays in its control plane.
const DISABLED: &str = "disabled";

/// Whether a resource was written on the global control plane.
pub(crate) fn is_of_global(resource: &Resource) -> bool {
    matches!(resource.label(ORIGIN), None | Some(ORIGIN_GLOBAL))
}

/// The zone that a resource comes from: its label, or what older releases put before its name.
pub fn zone_of(resource: &Resource) -> &str {
    let of_name = || resource.key.name.split('.').next().unwrap_or_default();
    resource.label(ZONE).unwrap_or_else(of_name)
}

/// Whether its author wants it to stay where it is.
pub(super) fn is_kept_back(resource: &Resource) -> bool {
    resource.label(KDS_SYNC) == Some(DISABLED)
}
