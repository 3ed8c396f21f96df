//! The server side, which runs on every instance of a global control plane.
//!
//! `services` assembles the gRPC services, and `admission` authenticates their calls. `link_service` starts a `zone_actor` for
//! each zone that uses the link protocol. The `kds_*` modules serve zones that run Kuma. Both kinds of zones are registered in
//! `connected_zones`. The modules `insight` and `subscription` record each connection in the zone's ZoneInsight.

mod admission;
mod connected_zones;
mod context;
mod insight;
mod kds_admin_service;
mod kds_sync_service;
mod kds_zone;
mod link_service;
mod outgoing;
mod propagation;
mod questions;
mod services;
mod settings;
mod subscription;
mod unanswered;
mod until_revoked;
mod zone_actor;

pub use admission::{ZoneAuthentication, ZoneRefused, ZoneTokenKeys};
pub use connected_zones::{ConnectedZones, ZoneStatus};
pub use insight::{GlobalInstances, GoneInstances, LiveInstances};
pub use questions::QuestionError;
pub use services::services;
pub use settings::GlobalSettings;
#[cfg(test)]
pub(crate) use {
    context::GlobalContext,
    services::{all_services, kds_services},
};
