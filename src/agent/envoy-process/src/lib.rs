//! Envoy as a child process: finds it, fits it to the machine, confines it, runs it, and asks its admin API. Policies can run code
//! in Envoy, so it gets neither the credentials nor the environment of `kuma-dp`.
//!
//! ```text
//! binary --> Invocation --> kuma-dp exec-envoy (confinement) --> Envoy <-- AdminClient <-- connections, health_checks, heap
//! ```
//!
//! [`workers`], [`connection_limit`] and [`source_address`] choose and check its settings before it starts.

mod admin;
pub mod binary;
pub mod confinement;
pub mod connection_limit;
pub mod connections;
mod environment;
pub mod health_checks;
pub mod heap;
mod log;
mod process;
pub mod source_address;
pub mod workers;

pub use admin::{AdminAddress, AdminClient};
pub use process::{CallLog, EnvoyProcess, Invocation, exec_tied_to_parent};
