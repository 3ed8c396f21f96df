//! Authentication: users, tokens and their keys, certificate authorities, SPIFFE identities,
//! and certificates of servers.
//!
//! Keys, secrets and the time are passed in. This crate reads no store and no clock.

pub mod certificate_chain;
mod certificate_user;
pub mod client_tls;
pub mod client_verifier;
mod der;
pub mod gateway_certificate;
pub mod localhost;
pub mod rsa;
pub mod token;
pub mod user;
mod validity;
pub mod x509;

pub use certificate_user::certificate_user;
pub use localhost::{LocalRequest, is_loopback_host, local_admin};
pub use rsa::{KeyError, RsaPrivateKey, RsaPublicKey};
pub use user::User;
pub use validity::BACKDATE;
pub use x509::{CertificatePair, X509Error};
