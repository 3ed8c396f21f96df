//! The building blocks of authentication: users, tokens and their signing keys, CAs, and the certificates of workloads and
//! servers.
//!
//! Keys, secrets and the current time are passed in. This crate reads no store and no clock.
//!
//! - `token` issues and validates the JWTs of users, dataplanes and zones. `rsa` reads and writes their keys in Kuma's
//!   formats.
//! - `x509` creates CAs and certificates, and `der` converts the structures for which the crypto library has no API.
//! - `validity` chooses validity periods that tolerate a wrong clock.
//! - `user` is the user of a request. `certificate_user` derives one from a client certificate, and `localhost` recognizes
//!   requests of local programs.
//! - `client_tls` builds the TLS settings of clients, `client_verifier` verifies client certificates, and `certificate_chain`
//!   limits the chains that peers may send.
//! - `gateway_certificate` checks that Envoy will be able to load the certificate of a gateway.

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
