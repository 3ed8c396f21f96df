//! The Gateway API for meshes (GAMMA): HTTPRoutes and GRPCRoutes of Services are MeshHTTPRoutes.

mod backends;
mod fields;
mod filters;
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
pub use http_route::{HttpRouteOutcome, http_route, owner_label};
pub use references::{RouteTarget, read_by_routes};
pub use route_objects::{
    BackendObject, GatewayRouteKind, HttpRouteRuleView, HttpRouteSpec, HttpRouteStatus, HttpRouteView, MeshServiceView,
    ParentObject, ReferenceFrom, ReferenceGrantSpec, ReferenceGrantView, ReferenceTo,
};
pub use status::RouteReport;
