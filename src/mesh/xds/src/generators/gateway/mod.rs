//! The building blocks of the listeners of a gateway. Start in `proxy_builder/gateway`, which assembles them.

mod backend_tls;
mod certificates;
mod hosts;
mod http;
mod listener;
mod spellings;

pub(crate) use backend_tls::BackendClient;
pub(crate) use certificates::ServerTls;
pub use certificates::select_certificates;
pub use hosts::AMBIGUOUS_PATH;
pub(crate) use hosts::{build_challenge_route, build_host, build_misdirected_host, name_host};
pub(crate) use http::{CHECKS_FILTER, FAILURE_NAMESPACE, build_checks, build_connection_manager};
pub(crate) use listener::{as_inbound, build_listener, choose_bind_address, match_server_name};
pub use spellings::AMBIGUOUS_SPELLING;
pub(crate) use spellings::refuse_other_spellings;
