//! What the operator is told about tokens: who is locked out, and which tokens expire.

mod lifetimes;
mod lockouts;

pub(crate) use lifetimes::TokenLifetimes;
pub use lockouts::{Lockout, Lockouts};
