//! The CA of the server certificates of a Raft group: where it is stored, its names, and its rotation.

mod names;
mod progress;
pub(crate) mod rotation;
mod stored;

pub(crate) use names::{add_names, change_names, list_names, replica_hosts};
pub use stored::{CaAcknowledgement, is_key, read, write};
