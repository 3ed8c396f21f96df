//! Which zones may connect, and for how long.

mod authentication;
mod credential;
pub(super) mod metered;
mod refusals;

pub use authentication::{ZoneAuthentication, ZoneRefused};
pub(crate) use credential::ZoneCredential;
pub(crate) use refusals::Refusals;
