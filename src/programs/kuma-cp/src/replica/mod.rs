//! This process as a replica of the Raft group that keeps the store.

pub(crate) mod gossip_payload;
pub(crate) mod group_settings;
pub(crate) mod ingress;
pub(crate) mod offline_recovery;
pub(crate) mod postgres;
pub(crate) mod replica_admin;
pub(crate) mod restored_state;
pub(crate) mod store;
mod zone_join;
