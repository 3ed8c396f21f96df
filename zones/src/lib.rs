//! Global control planes and their zones.
//!
//! `flow` says what is exchanged, as pure functions. `link` is our own protocol between control planes of this
//! project, `kds` that of Kuma's. `global` serves the zones, `zone` connects to the global control plane.
//!
//! | directory | what it contains |
//! |---|---|
//! | `flow` | which resources are sent where, and how they are changed for that: pure functions |
//! | `link` | the protocol between control planes of this project: sends and receives changes, and remembers the position |
//! | `kds` | Kuma's protocol, for connections to control planes of Kuma |
//! | `global` | the side of the global control plane, with an actor for each connected zone |
//! | `global/admission` | which zones may connect: checks their tokens |
//! | `zone` | the side of the zone: its leader connects to the global control plane |
//! | `sim` | tests: a global control plane and three zones under random edits and faults, compared with a model |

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
