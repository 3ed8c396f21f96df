//! Which zones may connect, and for how long.

mod authentication;
mod credential;
mod error;
mod refusals;

pub use authentication::ZoneAuthentication;
pub use credential::ZoneTokenKeys;
pub(crate) use credential::{ZoneCredential, caller};
pub use error::ZoneRefused;
pub(crate) use refusals::Refusals;
