//! The servers of this process, and what they share: certificates, limits and balancing.

pub(crate) mod bind;
pub(crate) mod ca_announcement;
pub(crate) mod certificate_status;
pub(crate) mod certificates;
pub(crate) mod ciphers;
pub(crate) mod client_limits;
pub(crate) mod connection_balancer;
pub(crate) mod context;
pub(crate) mod group_certificate;
mod join_server;
pub(crate) mod machine_access;
pub(crate) mod proxy_mover;
pub(crate) mod quorum;
pub(crate) mod startup;
