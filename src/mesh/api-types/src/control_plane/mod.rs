//! The control plane itself: its identity, its replicas and its credentials.

pub(crate) mod credentials;
pub(crate) mod meta;
pub(crate) mod permissions;
pub(crate) mod raft;
pub(crate) mod replicas;
pub(crate) mod rotation;
