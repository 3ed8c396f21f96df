//! Token status for the operator: which clients are locked out, and when the tokens of connected proxies expire.

mod lifetimes;
mod lockouts;

pub(crate) use lifetimes::TokenLifetimes;
pub use lockouts::{Lockout, Lockouts};
