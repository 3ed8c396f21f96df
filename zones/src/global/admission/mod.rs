//! Which zones may connect, and for how long.

mod authentication;
mod counted_answers;
mod credential;
mod refusals;
mod unpacking;

pub use authentication::{ZoneAuthentication, ZoneRefused};
pub(crate) use counted_answers::CountedAnswers;
pub(crate) use credential::ZoneCredential;
pub use credential::ZoneTokenKeys;
pub(crate) use refusals::Refusals;
pub(crate) use unpacking::{MESSAGE_BYTES, Unpacking};
