//! The other components of a control plane, as far as the reports need them.

pub(crate) mod all;
pub(crate) mod group;
pub(crate) mod reports;
pub(crate) mod running;
pub(crate) mod stored_callers;
