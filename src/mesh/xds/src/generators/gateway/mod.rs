//! The building blocks of the listeners of a gateway. Start in `proxy_builder/gateway`, which assembles them.

mod backend_tls;
mod buffers;
mod certificates;
mod client_headers;
mod hosts;
mod http;
mod listener;
mod responses;
mod settings;
mod spellings;

pub(crate) use backend_tls::BackendClient;
pub(crate) use buffers::MemoryBudget;
pub(crate) use certificates::ServerTls;
pub use certificates::select_certificates;
pub use client_headers::ROUTED_ADDRESS_HEADER;
pub(crate) use hosts::{HostRule, build_challenge_route, build_host, build_misdirected_host, name_host};
pub(crate) use http::{FAILURE_NAMESPACE, allow_published_upgrades, build_connection_manager};
pub(crate) use listener::{admit_trusted_proxies, as_inbound, build_listener, choose_bind_address, match_server_name};
pub use responses::GatewayRefusal;
pub(crate) use responses::respond_directly;
pub(crate) use settings::GatewayFilters;
