//! Configuration that was accepted but is not in effect, and why.

mod expiry;
mod item;
mod reason;

pub use expiry::Expiry;
pub use item::Fault;
pub use reason::FaultReason;
