//! The view of a mesh: all resources that affect its proxies, parsed and indexed.
//!
//! A [`MeshView`] is immutable. [`MeshView::fold`] applies a batch of changes and returns the next view,
//! which shares everything unchanged with the old one. So the cost depends on the changes and not on the
//! size of the mesh. It also returns the affected proxies ([`Touched`]): the configuration of all others
//! stays the same.
//!
//! A view is built by applying all resources to an empty one. A test checks that the order of changes
//! does not matter.

mod affected;
mod dataplanes;
mod destinations;
mod endpoints;
mod faults;
mod fold;
mod identities;
mod mesh_view;
mod policies;
pub(crate) mod reachable_backends;
mod reduced;
mod replicated;
pub(crate) mod scope;
mod settings;
mod staged;
#[cfg(test)]
mod tests;
mod touched;
pub(crate) mod vips;

pub use affected::PolicyReach;
pub(crate) use dataplanes::InboundFields;
pub use dataplanes::{DataplaneEntry, GatewayEntry, UnreadableSpec, application, find_gateway, name_workload};
pub use destinations::{Destination, Details, Port};
pub use endpoints::{DestinationEndpoints, EndpointSet, PortEndpoints};
pub use identities::ZoneEgress;
pub(crate) use mesh_view::DESTINATION_KINDS;
pub use mesh_view::MeshView;
pub use policies::Policies;
pub use reachable_backends::{BackendSelector, ReachableBackends};
pub use replicated::as_replicated;
pub(crate) use scope::cluster_access::list_cluster_names;
pub use settings::{Mode, ViewSettings};
pub use staged::StagedView;
pub use touched::Touched;
pub use vips::Outbounds;
