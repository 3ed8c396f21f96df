//! Obtains and renews the certificates of gateways by ACME (RFC 8555).
//!
//! The leader of the control plane at which a MeshGateway was created places the orders. The responses to challenges are in the
//! status of the MeshGateway, so each instance in each zone can answer the CA. Certificates and accounts are Secrets.
//!
//! - `wanted` decides which certificates are needed, and when to renew them.
//! - `task` is the leader's loop, which places one order at a time.
//! - `order` runs one order, from the account to the stored certificate.
//! - `transport` sends the HTTPS requests to the CA, and `error` lists why an order can fail.

mod error;
mod order;
mod task;
mod transport;
mod wanted;

pub use task::run;
