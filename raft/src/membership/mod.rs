//! How a group is created, joined and left.

mod address_change;
pub(crate) mod bootstrap;
pub(crate) mod join;
pub(crate) mod removal;
pub(crate) mod start_check;
