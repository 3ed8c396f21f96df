//! How records are encoded for the disk and for other replicas, and how the secrets in them are sealed (encrypted).

pub(crate) mod codec;
pub(crate) mod raft_types;
pub(crate) mod record;
pub(crate) mod secret_encryption;
pub(crate) mod snapshot_file;
