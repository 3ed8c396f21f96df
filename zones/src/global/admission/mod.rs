//! Decides which zones may connect, and detects when the token of a connected zone stops being valid.

mod authentication;
mod credential;
mod error;
mod refusals;

pub use authentication::ZoneAuthentication;
pub use credential::ZoneTokenKeys;
pub(crate) use credential::{ZoneCredential, caller};
pub use error::ZoneRefused;
pub(crate) use refusals::Refusals;
