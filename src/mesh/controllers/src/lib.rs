//! Controllers: they run on the leader and keep derived resources up to date. These are generated
//! MeshServices and Workloads, virtual addresses, hostnames, statuses, MeshIdentities with their CAs and
//! MeshTrusts, and the cleanup of disconnected dataplanes.
//!
//! A controller is a pure function over a [`Pass`]: it reads the state and writes the changes. All
//! changes of a pass are committed in one transaction, so that proxies see a new service together with
//! its address and hostname. The [`leader_loop`] runs them after changes and at deadlines.
//!
//! A pass handles only resources that a change can affect: they are in the [`WorkSet`], and an [`Index`]
//! finds related resources. So the cost of a change does not depend on the size of the mesh. A test
//! checks that the result is the same as with everything in the work set.
//!
//! The controllers are in these modules:
//!
//! - `services` generates MeshServices, assigns virtual addresses and hostnames, and computes the status of services.
//! - `workloads` generates Workloads.
//! - `identities` creates the CAs and MeshTrusts of MeshIdentities, and moves changes of mTLS through their steps.
//! - `mesh_defaults` creates the default policies and the signing key of a new mesh, and lists what users have added.
//! - `backend_conditions` sets the conditions about OpenTelemetry backends.
//! - `stale_insights` and `revoked_tokens` delete the dataplanes that are long offline, or were registered with a revoked
//!   token.
//!
//! `reconcile` runs the controllers in order. `pass`, `index`, `selectors`, `vips`, `backend_refs` and `local_sources` provide
//! their input. `index` also fills the work set, and decides who gets a hostname that several destinations claim.

mod backend_conditions;
pub mod backend_refs;
pub mod identities;
mod index;
pub mod leader_loop;
mod local_sources;
pub mod mesh_defaults;
pub mod pass;
mod reconcile;
mod revoked_tokens;
pub mod selectors;
pub mod services;
pub mod settings;
pub mod stale_insights;
pub mod vips;
pub mod workloads;

pub use index::Index;
pub use index::work_set::WorkSet;
pub use leader_loop::forecast::{IndexCache, forecast};
pub use leader_loop::run;
pub use local_sources::LocalSources;
pub use pass::Pass;
pub use reconcile::{ReconcileState, reconcile_all};
pub use settings::ControllerSettings;

#[cfg(test)]
mod tests;
