//! The requests of `kuma-dp` to the control plane. Each one uses the current addresses, CA and token, because all three change
//! while a proxy runs.
//!
//! - [`bootstrap`] fetches the configuration with which Envoy starts.
//! - [`ProxyClient`] sends the later requests, such as the [`StopNotice`] and those of a [`CaRotation`].
//! - The xDS stream belongs to the crate `xds-relay`, which finds its [`XdsServer`] here, and reports its [`StreamStatus`].

mod access;
pub mod bootstrap;
mod ca_rotation;
mod client;
mod credentials;
mod stop_notice;
mod stream_status;
mod token;
mod xds_server;

pub use access::ControlPlaneAccess;
pub use ca_rotation::{AnnouncementHandler, CaRotation};
pub use client::{ADDRESS_ORDER, ProxyClient, addresses, connector, explain, post_as_proxy};
pub use credentials::CredentialSources;
pub use stop_notice::StopNotice;
pub use stream_status::{StreamClosed, StreamStatus, is_refusal};
pub use token::prepare_token;
pub use xds_server::XdsServer;
