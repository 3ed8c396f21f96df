//! The CA of the server certificates of replicas on Raft or PostgreSQL: where it is stored, its names, and its rotation.

mod names;
mod progress;
pub(crate) mod rotation;
mod stored;

pub(crate) use names::{ServerNames, ServerNamesChange, add_names, change_names, list_names, replica_hosts};
pub use stored::{CaAcknowledgement, is_key, read, write};
