//! The way of a request from a client outside the mesh to the routes of a gateway.

mod certificates;
mod hosts;
mod request;
mod steps;
mod url;

pub(crate) use certificates::lacks_name;
pub(crate) use hosts::ListenerHosts;
pub(super) use request::explain;
pub(super) use steps::build_step;
pub(crate) use url::{GatewayUrl, Refusal, list_urls};
