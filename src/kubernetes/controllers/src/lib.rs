//! Keeps the Kuma resources that stand for objects of a cluster: Dataplanes for Pods, MeshServices for Services, and
//! others. What should exist is decided by the crate `kubernetes`; this one watches, compares and writes.

mod actions;
mod addresses;
mod compare;
mod events;
mod gateway_api;
mod network_definitions;
mod objects;
mod plan;
mod runner;
mod task;
mod view;
mod work;
mod write;

pub use actions::{SidecarAway, Sidecars};
pub use runner::errors::GenerationErrors;
pub use runner::{KubernetesControllerSettings, run};
