//! Which zones may connect, and for how long.

mod authentication;
mod credential;
mod refusals;
mod until_revoked;

pub use authentication::{ZoneAuthentication, ZoneRefused};
pub(crate) use credential::ZoneCredential;
pub use credential::ZoneTokenKeys;
pub(crate) use refusals::Refusals;
pub(crate) use until_revoked::UntilRevoked;
