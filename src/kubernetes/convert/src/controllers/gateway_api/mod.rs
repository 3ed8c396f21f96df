//! The Gateway API: routes of Services (GAMMA) and of Gateways become policies, and Gateways become MeshGateways.

mod backends;
mod conditions;
mod destinations;
mod fields;
mod filters;
pub mod gateways;
mod http_route;
mod matches;
mod parents;
mod references;
mod route_objects;
mod rules;
mod status;
#[cfg(test)]
mod tests;

pub use backends::RouteFacts;
pub use destinations::{DESTINATION_KINDS, RouteDestination};
pub use http_route::{HttpRouteOutcome, http_route, owner_label};
pub use references::{RouteTarget, read_by_routes};
pub use route_objects::{
    BackendObject, GatewayRouteKind, HttpRouteRuleView, HttpRouteSpec, HttpRouteStatus, HttpRouteView, ParentObject,
    ReferenceFrom, ReferenceGrantSpec, ReferenceGrantView, ReferenceTo,
};
pub use status::RouteReport;
