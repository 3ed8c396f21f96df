//! The credential that a proxy presents, and what it entitles the proxy to. Admission checks this when a stream opens, and the
//! stream checks it again whenever its Dataplane changes.

mod error;
mod grants;
mod own_dataplane;
mod presented_token;

pub use error::{AdmissionError, RegistrationError};
pub(crate) use grants::{Claimant, Grants, NotGranted, Proof, TokenProof};
pub(crate) use own_dataplane::{OwnDataplane, is_protected_from, is_same_but_for_health};
pub(crate) use presented_token::{PresentedToken, TokenHash};
