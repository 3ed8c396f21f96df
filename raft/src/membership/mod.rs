//! How a group is created, and how replicas join it, change their address, and leave it.

pub(crate) mod address_change;
pub(crate) mod bootstrap;
pub(crate) mod join;
pub(crate) mod removal;
pub(crate) mod start_check;
