//! The CA of the server certificates of replicas on Raft or PostgreSQL: where it is stored, and who its rotation waits for.

mod progress;
mod stored;

pub use progress::list_unacknowledged;
pub use stored::{CaAcknowledgement, is_key, read, secret_key, write};
