//! New CAs of meshes: waits until proxies have acknowledged each stage.

pub(crate) mod acknowledger;
mod stage_wait;
