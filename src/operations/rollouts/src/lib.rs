//! The controller of staged rollouts. A MeshRollout applies changed policies to more proxies in each stage. This crate moves
//! it through its stages, and reverts it when a stage fails.
//!
//! The leader of the control plane at which a rollout was created writes its status. Zones get the part of it that names their
//! proxies, and serve these from a second view of the mesh (`xds::view::StagedView`). The last stage writes the policies.
//!
//! | module | what it contains |
//! |---|---|
//! | `policies` | the stored form of the policies of a rollout, their final write, and direct writes that end it |
//! | `selection` | which proxies a stage gets |
//! | `calls` | whether the calls of a stage are worse than before the rollout, and worse than at the other proxies |
//! | `observation` | a zone's report about the proxies and calls of a stage |
//! | `progress` | whether a stage continues, has passed or has failed |
//! | `controller` | the leader's loop; the only module with I/O |

mod calls;
mod controller;
mod observation;
mod policies;
mod progress;
mod selection;
#[cfg(test)]
mod tests;

pub use controller::{RolloutZones, run};
pub use observation::{StageFacts, StageObservation, StageRequest, ZoneResults};
pub use policies::{RolloutHome, build_write};
pub use selection::{ZoneCandidates, rate_candidates};
