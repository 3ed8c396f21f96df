//! Single sign-on with OpenID Connect. This crate verifies ID tokens and derives their users, and runs the flows in which
//! people obtain such a token.
//!
//! The credential is the provider's ID token. Browsers and `kumactl` request it through the control plane, so that they need
//! neither the client secret nor the provider's CA. They keep all state of a sign-in, so any replica can serve any step.
//!
//! | module | what it contains |
//! |---|---|
//! | `config` | reads and validates `apiServer.authn.oidc` |
//! | `provider` | requests to a provider: discovery, keys, and forms |
//! | `key_cache` | keeps the keys of a provider current |
//! | `jwt`, `key_set`, `claims` | without I/O: the parts of a token, its signature, and its user |
//! | `issuer`, `authenticator` | one trusted issuer, and the set of all trusted issuers |
//! | `platform` | the issuers of the tokens with which machines join |
//! | `sign_in`, `messages` | the authorization code flow, the device flow and renewal; the bodies of their routes |

mod authenticator;
mod claims;
mod config;
mod error;
mod issuer;
mod jwt;
mod key_cache;
mod key_set;
pub mod messages;
mod platform;
mod provider;
mod sign_in;
#[cfg(test)]
mod tests;

pub use authenticator::OidcAuthenticator;
pub use claims::OidcUser;
pub use error::{OidcTokenError, ProviderError, SignInError};
pub use platform::{PlatformVerifier, VerifiedPlatformToken};
pub use provider::{ProviderClient, ProviderMetadata};
pub use sign_in::SignIn;
