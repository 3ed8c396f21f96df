//! Explains the values of a proxy, and the way of a request.
//!
//! Routes, weights, endpoints, timeouts and retries are read from the Envoy configuration that is generated for the proxy. The
//! merged rules that it is generated from say which policy set a value.

mod address;
mod dataplane;
mod endpoints;
pub(crate) mod gateway;
mod generated;
mod matching;
mod names;
mod outbound;
pub(crate) mod outcome;
mod plan;
mod probes;
mod request;
pub(crate) mod server;
#[cfg(test)]
pub(crate) mod tests;
mod values;
mod verdict;

pub use dataplane::dataplane;
pub use generated::{MeshFacts, host_port};
pub use matching::SampleRequest;
pub use names::split_service_name;
pub use names::{ExplainError, find_dataplane, find_stored_service};
pub(crate) use names::{describe_port, full_name, not_found, service_name, service_names, spellings};
pub(crate) use request::NO_ROUTE;
pub use request::request;
pub use server::{ArrivingCall, ServerSide, arrival, list_refusals};
pub use verdict::CallerSide;
