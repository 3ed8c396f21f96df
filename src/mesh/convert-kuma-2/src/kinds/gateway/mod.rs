//! Built-in gateways, with their routes and policies.

mod kubernetes;
mod listeners;
mod policies;
mod routes;

pub(crate) use kubernetes::check_instance;
pub(crate) use listeners::convert;
pub(crate) use policies::{convert_policy, is_only_for_gateways};
pub(crate) use routes::convert_route;
