//! The connections of kuma-dp and of its Envoy to the control plane.

pub(crate) mod ads_cluster;
mod ads_endpoints;
mod ca_rotation;
mod client;
mod monitor;
mod service_check;
mod stop_notice;
mod virtual_ranges;

pub(crate) use ads_endpoints::AdsEndpoints;
pub(crate) use ca_rotation::{AnnouncementHandler, CaRotation};
pub(crate) use client::{ProxyClient, addresses, connector, explain};
pub(crate) use monitor::ConnectionMonitor;
pub(crate) use service_check::ServiceCheck;
pub(crate) use stop_notice::StopNotice;
pub(crate) use virtual_ranges::VirtualRangesFile;
