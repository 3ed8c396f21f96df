//! Which zones may connect, and for how long.

mod authentication;
mod credential;
mod refusals;
mod unpacking;

pub use authentication::{ZoneAuthentication, ZoneRefused};
pub(crate) use credential::ZoneCredential;
pub(crate) use refusals::Refusals;
pub(crate) use unpacking::Unpacking;
