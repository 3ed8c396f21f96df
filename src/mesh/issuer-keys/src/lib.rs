//! Fetches the keys of token issuers on the leader of a zone, and stores them in the status of each MeshRequestAuthentication.
//! Proxies get only the stored keys, so an outage of an issuer does not affect them.

mod source;
mod task;

pub use task::run;
