//! Machines as network namespaces behind one router, with DNS, control planes, real Envoys and traffic. Needs root.
//!
//! Programs run with their default settings and ports, started by the commands of the manual. A machine that is cut off or
//! loses power drops packets without an answer. All functions block, and panic when a step fails; the logs are then kept.

mod dns;
mod machine;
mod mesh;
mod namespace;
mod network;
pub mod resources;
mod traffic;
mod wait;

pub use machine::{CommandOutput, FleetMachine};
pub use network::Fleet;
pub use traffic::{CallKind, CallResults, CallTraffic};
pub use wait::{seconds, until, within};
