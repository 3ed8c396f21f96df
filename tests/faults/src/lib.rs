//! Tests a group of three real control planes under faults. Clients write and read at all replicas, and real Envoys carry
//! requests that must not fail. Meanwhile a *nemesis* kills and pauses replicas, partitions the network and damages disks. At
//! the end, a checker verifies the history of everything that the clients saw.
//!
//! - `group` runs the control planes, `clients` the API clients, and `traffic` the workloads behind Envoys.
//! - `plan` chooses the faults of a run, and `nemesis` injects them.
//! - `wires` is the network between the replicas, which can be cut. It consists of relays (`relay`) or of network namespaces
//!   (`namespaces`).
//! - `disk` simulates full, slow, failing and damaged disks, and `clock` makes clocks jump.
//! - `history` records the operations of the clients, `checker` verifies them, and `latency` reports how long they took.

pub mod checker;
mod clients;
mod clock;
mod disk;
mod group;
pub mod history;
pub mod latency;
mod namespaces;
mod nemesis;
mod plan;
mod relay;
mod traffic;
mod wires;

pub use namespaces::possible as namespaces_are_possible;
pub use nemesis::run;
pub use plan::{Plan, PlannedFault, Report};
