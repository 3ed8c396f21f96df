//! Fetches the public keys with which proxies verify the JWTs of requests. The leader of a zone fetches them from each token
//! issuer, and stores them in the status of the MeshRequestAuthentication. Proxies use only the stored keys, so an outage of
//! an issuer does not affect them.
//!
//! - `source` describes where the keys of an issuer come from, and fetches them.
//! - `task` is the leader's loop. Each source has its own task, so that a slow issuer delays no other.

mod source;
mod task;

pub use task::run;
