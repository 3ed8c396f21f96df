//! What the operator is told about tokens: who is locked out, and which tokens expire.

mod check;
mod lifetimes;
mod lockouts;

pub use check::TokenCheck;
pub(crate) use check::{check_token, record_refusal, record_unread_refusal};
pub(crate) use lifetimes::TokenLifetimes;
pub use lockouts::{Lockout, Lockouts};
