//! Connects a global control plane and its zones.

pub(crate) mod global_server;
pub(crate) mod gone_instances;
pub(crate) mod zone_connection;
