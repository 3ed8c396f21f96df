//! A client for the parts of the HTTP API of Vault and OpenBao that a mesh CA needs.
//!
//! | module | purpose |
//! |---|---|
//! | `client` | sends requests, and keeps credentials out of errors |
//! | `auth` | logs in, and renews the token |
//! | `pki` | reads an issuer, and has it sign an intermediate CA |

mod auth;
mod client;
mod error;
mod login;
mod pki;

pub use auth::VaultLease;
pub use client::{VaultClient, VaultEndpoint};
pub use error::VaultError;
pub use login::VaultLogin;
pub use pki::{IntermediateRequest, IssuerPath, SignedIntermediate, VaultIssuer};
