//! The scope of each proxy: the destinations that it can call.

mod access;
mod addresses;
mod authorizers;
mod callers;
pub(crate) mod cluster_access;
mod groups;
mod instances;
mod update;

pub(super) use access::AccessTable;
pub(crate) use addresses::ServiceAddresses;
pub(super) use groups::ScopeGroups;
pub(super) use instances::MeshedInstances;
pub(super) use update::ScopeChanges;
