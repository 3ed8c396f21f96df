//! Splits a listener into a constant rest, and resources that Envoy replaces without closing a connection.
//!
//! Envoy drains a filter chain when any byte of it changes, and a whole listener when another field does. So what policies
//! change is sent apart from the listener. This is the last step: generators, patches and inspection see whole listeners.
//!
//! | what | sent by | an open connection |
//! |---|---|---|
//! | routes, and the permissions, token issuers and authorization services of HTTP ports | RDS | uses them for its next request |
//! | the HTTP connection manager with its filters and request limits | ECDS | is replaced after its running requests |
//! | the TCP proxy, the permissions of TCP ports, connection rate limits | ECDS | keeps the previous ones |
//! | the identities that a TLS handshake accepts | SDS | is not affected |
//! | a runtime key for each allowed caller | RTDS | is closed when its key is gone |
//!
//! Whatever cannot be moved safely stays in the listener. `closures.rs` finds the connections that a change still closes.

mod chain;
mod closures;
mod http;
mod identities;
mod listener;
mod rate_limits;
mod renewal;
mod request_checks;
mod resend;
mod revocation;
mod trial;

pub use closures::{Closure, ClosureCause, find_closures, list_replaced_listeners};
pub(crate) use http::take_routes;
pub(crate) use identities::AcceptedIdentities;
pub(crate) use listener::{SplitResources, split_listener};
pub(crate) use renewal::RenewalHook;
pub(crate) use resend::make_distinct;
#[cfg(test)]
pub(crate) use revocation::collect_grants;
pub(crate) use trial::ListenerTrial;
