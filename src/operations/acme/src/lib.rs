//! Obtains and renews the certificates of gateways by ACME (RFC 8555).
//!
//! The leader of the control plane at which a MeshGateway was created places the orders. The responses to challenges are in the
//! status of the MeshGateway, so each instance in each zone can answer the CA. Certificates, accounts and unfinished orders are Secrets.
//!
//! - `wanted` decides which certificates are needed, and `renewal` asks the CA when to renew them.
//! - `task` is the leader's loop, which places one order at a time.
//! - `order` runs one order, from the account to the stored certificate. `progress` lets it continue after a failure or restart.
//! - `transport` sends the HTTPS requests to the CA, and `error` lists why an order can fail.

mod error;
mod order;
mod progress;
mod renewal;
mod task;
mod transport;
mod wanted;

pub use task::run;
