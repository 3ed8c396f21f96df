//! Which kinds of resources are sent in which direction.

use model::{KdsFlags, Kind, registry};

/// The direction in which resources are sent between a global control plane and a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    /// From the global control plane to a zone.
    ToZone,
    /// From a zone to the global control plane.
    ToGlobal,
}

/// Lists the kinds that are sent in a direction, sorted by name.
pub fn kinds(direction: Direction) -> impl Iterator<Item = Kind> {
    registry::KINDS.iter().copied().filter(move |kind| flows(*kind, direction))
}

/// Whether any resource of this kind is sent in this direction.
pub fn flows(kind: Kind, direction: Direction) -> bool {
    match direction {
        Direction::ToGlobal => kind.kds.has(KdsFlags::ZONE_TO_GLOBAL),
        Direction::ToZone => kind.kds.has(KdsFlags::GLOBAL_TO_ZONE) || kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES),
    }
}
