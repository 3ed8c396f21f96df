//! The data of a replica on disk: the log, the vote, snapshots, its identity, and the IDs of removed replicas.

pub(crate) mod data_dir;
pub(crate) mod disk;
pub(crate) mod flusher;
pub(crate) mod fs;
pub(crate) mod log;
pub(crate) mod purge_gate;
pub(crate) mod removed;
pub(crate) mod snapshot;
pub(crate) mod throttled_writer;
pub(crate) mod wal;
pub(crate) mod watermark;
