//! What is not in effect: on this replica, on all replicas and zones, and because of one write.

pub(crate) mod impact;
pub(crate) mod list;
mod outages;
pub(crate) mod replicas;
pub(crate) mod routes;
pub(crate) mod written;
mod zone_ingresses;
