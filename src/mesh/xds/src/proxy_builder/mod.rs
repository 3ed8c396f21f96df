//! Generates the configuration of a proxy from the view of its mesh and its inputs: generators make
//! resources, policies edit them, and the result is encoded.
//!
//! [`generate`] never fails as a whole: what cannot be applied is reported with the configuration.
//!
//! A configuration consists of parts ([`crate::policies::Part`]). The key of a part is a hash of the values that it reads. The first
//! proxy that needs a key generates, patches and encodes the part, and it is kept as long as any proxy uses it. Names and
//! addresses of proxies are in no key: listeners have placeholders for them. Endpoints are in no key but their own.

mod apply_policies;
mod assemble;
mod base_resources;
mod call_log;
mod context;
mod endpoints;
mod gateway;
mod generate;
mod inbounds;
mod inputs;
mod outbounds;
mod own_calls;
mod policy_inputs;
mod proxy_cache;
mod reachable_destinations;
#[cfg(test)]
mod tests;

pub(crate) use context::redirection_of;
pub use generate::generate;
pub use inputs::{IdentitySource, ListenerForm, ProxyInputs, WorkloadIdentity};
pub use proxy_cache::ProxyCache;
pub use reachable_destinations::may_call;
