//! `kumactl rotate`: replaces a CA in stages.

mod control_plane_ca;
mod mesh_ca;
mod progress;
mod run;

pub(super) use mesh_ca::{follow_zone_rotation, skip_unreachable};
pub(crate) use run::run;
