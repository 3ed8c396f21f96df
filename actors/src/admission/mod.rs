//! Admission: who may open a stream. The first request is checked here, before an actor is started.

mod admit;
mod authenticate;
mod connection_slot;
mod error;
mod grants;
mod header_token;
mod inline_dataplane;
mod own_dataplane;
mod presented_token;
mod register;
mod service_account;
mod stream_token;
mod token_secrets;

pub(crate) use admit::{Admitted, admit, admit_local, admit_reporter, check_node};
pub use authenticate::Authentication;
pub(crate) use connection_slot::ConnectionSlot;
pub use error::{AdmissionError, RegistrationError};
pub(crate) use grants::{Claimant, Grants};
pub(crate) use header_token::{HeaderToken, count_stream, require_token};
pub use inline_dataplane::check_inline_dataplane;
pub(crate) use own_dataplane::{OwnDataplane, is_same_but_for_health};
pub(crate) use presented_token::PresentedToken;
pub(crate) use register::DeferredRegistration;
pub use service_account::{ReviewError, ReviewedAccount, TokenReviewer};
pub(crate) use stream_token::{StreamToken, TokenHash};
pub(crate) use token_secrets::follow as follow_token_secrets;

#[cfg(test)]
mod tests;
