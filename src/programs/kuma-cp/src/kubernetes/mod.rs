//! The cluster that the control plane runs in, when it keeps the resources.

mod admission;
mod admitted_writes;
mod cluster;
pub(crate) mod definitions;
mod draft_admission;
pub(crate) mod events;
mod ipv6_ranges;
pub(crate) mod mesh_defaults;
mod policy_status;
pub(crate) mod rollout_status;
mod sidecars;
mod token_review;

pub(crate) use admission::OtherReplicas;
pub(crate) use admitted_writes::AdmittedWrites;
pub(crate) use cluster::Cluster;
pub(crate) use draft_admission::DraftAdmission;
pub(crate) use ipv6_ranges::with_ipv6_ranges;
