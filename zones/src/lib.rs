//! Global control planes and their zones.
//!
//! `flow` says what is exchanged, as pure functions. `link` is our own protocol between control planes of this
//! project, `kds` that of Kuma's. `global` serves the zones, `zone` connects to the global control plane.

pub mod flow;
pub mod global;
pub mod kds;
pub mod link;
mod token_expiry;
pub mod zone;

#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;
