//! New CAs of meshes: waits until proxies have acknowledged each stage, and starts and reports rotations.

pub(crate) mod acknowledger;
pub(crate) mod routes;
mod stage_wait;
