//! The credential that a proxy presents, and the rights that the credential grants. Admission checks these rights when a stream
//! opens, and the stream's actor checks them again whenever the Dataplane changes.

mod error;
mod grants;
mod own_dataplane;
mod presented_token;

pub use error::{AdmissionError, RegistrationError};
pub(crate) use grants::{Claimant, Grants, NotGranted, Proof, TokenProof};
pub(crate) use own_dataplane::{OwnDataplane, is_protected_from, is_same_but_for_health};
pub(crate) use presented_token::{PresentedToken, TokenHash};
