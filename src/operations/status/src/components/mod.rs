//! What the service needs from the other components of a control plane.

pub(crate) mod group;
pub(crate) mod reports;
pub(crate) mod running;
pub(crate) mod stored_callers;
