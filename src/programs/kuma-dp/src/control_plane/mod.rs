//! The connections of kuma-dp and of its Envoy to the control plane.

pub(crate) mod ads_cluster;
mod ca_rotation;
mod client;
mod monitor;
mod stop_notice;

pub(crate) use ca_rotation::{CaRotation, CaVersionHandler};
pub(crate) use client::{ProxyClient, connector, explain};
pub(crate) use monitor::ConnectionMonitor;
pub(crate) use stop_notice::StopNotice;
