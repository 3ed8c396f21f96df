//! A test environment that simulates a fleet of machines as network namespaces behind one router, with DNS, control planes,
//! real Envoys and traffic. It needs root.
//!
//! Programs run with their default settings and ports, and are started by the commands of the manual. A machine that is cut
//! off or loses power drops packets silently. All functions block, and panic when a step fails; the logs are then kept.
//!
//! - `machine` is one machine with its shell, daemons and files. `namespace` provides its Linux namespaces.
//! - `network` is the router, with the failures that it can cause, and `dns` is the name server.
//! - `mesh` starts control planes and proxies on the machines, and `resources` has the resources of their mesh.
//! - `traffic` is the application: a server, and clients that count failures.
//! - `wait` waits for conditions in other processes.
//! - `bin/sidecar-cost` measures the latency and CPU time that sidecars add to a call.

mod dns;
pub mod joining;
mod machine;
mod mesh;
mod namespace;
mod network;
pub mod resources;
mod traffic;
mod wait;

pub use machine::{CommandOutput, FleetMachine};
pub use network::Fleet;
pub use traffic::{CallKind, CallResults, CallTraffic, STREAM_PATH, stream_name};
pub use wait::{seconds, until, within};
