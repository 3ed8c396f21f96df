//! The routes and instances of gateways, and the backends that deny them.

mod denials;
mod stored;
#[cfg(test)]
mod tests;

pub use denials::{GatewayCall, GatewayDenial, decide_gateway_calls, list_gateway_calls};
pub use stored::StoredGateways;
