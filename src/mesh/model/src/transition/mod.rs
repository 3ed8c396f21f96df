//! Changes that both ends of a call must agree on: mTLS on and off, identities, and TLS versions and ciphers.
//!
//! Each zone stores the [`Terms`] that its proxies use. When the resources of a mesh ask for others, a [`Transition`] takes three steps:
//!
//! 1. All proxies accept the old and the new terms.
//! 2. All proxies use the new terms.
//! 3. All proxies drop the old terms.
//!
//! A step ends when the proxies have acknowledged it. A proxy takes the first step as soon as the resources differ from the record,
//! so no write has to pass a controller first. `docs/develop/ordering.md` explains the design.
//!
//! - `steps` is the record, and moves it from step to step.
//! - `terms` and `tls_terms` are what it compares.
//! - `lost_proxies` remembers the proxies that may still call although their Dataplanes are gone.

mod lost_proxies;
mod steps;
mod terms;
mod tls_terms;

pub use lost_proxies::{LostProxies, LostProxy};
pub use steps::{Transition, TransitionStep};
pub use terms::{IdentityTerms, ProxySet, Terms, TermsDifference};
pub use tls_terms::{TlsLimits, TlsTerms};
