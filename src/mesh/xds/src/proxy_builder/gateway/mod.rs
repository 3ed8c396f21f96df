//! The configuration of a gateway. No policy has code for gateways:
//!
//! 1. `routes.rs` makes an outbound for each rule of a route, lets policies edit it, and keeps its routes and clusters.
//! 2. `inbound_rules.rs` does the same with an inbound for each listener, and keeps its filters, loggers and tracer.
//! 3. `listeners.rs` puts both into one Envoy listener for each port.

mod inbound_rules;
mod listeners;
mod part;
mod routes;
mod rules;
#[cfg(test)]
mod tests;

pub(super) use part::GatewayInstance;
