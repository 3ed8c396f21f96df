//! Telemetry of Envoy for OpenTelemetry collectors: Envoy sends it to a Unix socket per collector, and
//! kuma-dp passes it on ([`pipe`]). Metrics of Envoy and the workload are sent from here ([`export`]).

mod backlog;
mod channel;
mod client;
mod config;
mod environment;
mod export;
mod grpc;
mod pipe;
mod refusals;
mod target;
#[cfg(test)]
mod tests;

pub(crate) use channel::Outlets;
pub(crate) use config::{OtelHandler, SharedPlan};
pub use environment::OtelEnvironment;
pub(crate) use pipe::run;
