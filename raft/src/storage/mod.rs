//! What a replica stores on disk: the log, the vote, snapshots and its identity.

pub(crate) mod data_dir;
pub(crate) mod flusher;
pub(crate) mod fs;
pub(crate) mod log;
pub(crate) mod purge_gate;
pub(crate) mod removed;
pub(crate) mod snapshot;
pub(crate) mod throttled_writer;
pub(crate) mod wal;
pub(crate) mod watermark;
