//! The MeshTrafficPermissions of one port, as a list of denials and a list of grants.
//!
//! [`PortPermissions`] is the only place that combines `deny`, `allow`, `allowWithShadowDeny`, the protocol of the port and
//! invalid rules. The generators of Envoy configuration translate its two lists. Scopes, explanations and previews call
//! [`PortPermissions::decide`].
//!
//! A new kind of condition needs a field in [`RequestConditions`](model::kinds::mesh_traffic_permission::RequestConditions),
//! its evaluation in `call.rs`, and its translation in the crate `xds`.

mod call;
mod decision;
mod port;

pub use call::{MeshCaller, PermissionRequest};
pub use decision::PermissionOutcome;
pub use port::{EntrySource, PermissionDenial, PermissionGrant, PermissionList, PortPermissions, PortRole};
