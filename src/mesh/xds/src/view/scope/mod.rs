//! The scope of each proxy: the destinations that it can call.

mod access;
mod addresses;
mod authorizers;
mod callers;
pub(crate) mod cluster_access;
mod groups;
mod instances;
mod receivers;
mod update;

pub(super) use access::AccessTable;
pub(crate) use addresses::ServiceAddresses;
pub(super) use groups::ScopeGroups;
pub(super) use instances::MeshedInstances;
pub(super) use receivers::Receivers;
pub(crate) use receivers::list_receivers;
pub(super) use update::ScopeChanges;
