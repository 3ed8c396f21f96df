//! Configuration that was accepted but is not in effect, and why.

mod item;
mod reason;

pub use item::Unapplied;
pub use reason::UnappliedReason;
