//! The connections of kuma-dp to the control plane.

mod ca_rotation;
mod client;
mod monitor;
mod stop_notice;
mod virtual_ranges;
mod xds_server;

pub(crate) use ca_rotation::{AnnouncementHandler, CaRotation};
pub(crate) use client::{ADDRESS_ORDER, ProxyClient, addresses, connector, explain, post_as_proxy};
pub(crate) use monitor::ConnectionMonitor;
pub(crate) use stop_notice::StopNotice;
pub(crate) use virtual_ranges::VirtualRangesFile;
pub(crate) use xds_server::XdsServer;
