//! Calls between replicas: messages, client, server, gossip.

pub(crate) mod app_message;
pub(crate) mod certificate_renewal;
pub(crate) mod client;
pub(crate) mod connections;
pub(crate) mod gossip;
pub(crate) mod group_client;
pub(crate) mod message;
pub(crate) mod replica_stream;
pub(crate) mod server;
pub(crate) mod unreachable;
