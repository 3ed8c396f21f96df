//! The Kubernetes controllers, which keep Kuma's resources in sync with the objects of a cluster: Dataplanes for Pods,
//! MeshServices for Services, and others. They run on the leader.
//!
//! The pure functions of the crate `kubernetes-convert` decide which resources should exist. This crate watches the cluster,
//! compares their result with the store, and writes the difference.
//!
//! - `runner` is the main loop, which follows the cluster and the store, and runs the tasks that wait for the API server.
//! - `work` names what can be reconciled, and finds the work that has generated a resource.
//! - `objects` lists the watched kinds. `view` holds their objects by namespace, and queues the work that their changes cause.
//! - `plan` computes the writes for one piece of work, with `compare` to find the differences. `write` applies the plan.
//! - `actions` has the effects other than writing resources, such as marking objects and stopping sidecars.
//! - `events` writes the Events that `kubectl describe` shows, and `errors` collects what `kumactl check` reports.
//! - `gateway_api` reconciles the Gateways and routes of the Gateway API.
//! - `staged_namespaces` stores the labels with which namespaces ask for stages.
//! - `network_definitions` maintains the NetworkAttachmentDefinitions through which Multus calls the CNI plugin.

mod actions;
mod compare;
mod errors;
mod events;
mod gateway_api;
mod network_definitions;
mod objects;
mod plan;
mod runner;
mod settings;
mod staged_namespaces;
mod view;
mod work;
mod write;

pub use actions::{SidecarAway, Sidecars};
pub use errors::GenerationErrors;
pub use runner::run;
pub use settings::KubernetesControllerSettings;
