//! Moves a MeshRollout through its stages, and reverts it when they fail.
//!
//! The leader of the control plane at which a rollout was created writes its status. Zones get the part of it that names their
//! proxies, and serve these from a second view of the mesh (`xds::view::StagedView`). The last stage writes the policies.
//!
//! | module | what it contains |
//! |---|---|
//! | `policies` | the stored form of the policies of a rollout, their final write, and direct writes that end it |
//! | `selection` | which proxies a stage gets |
//! | `calls` | whether the calls of a stage are worse than before and than at other proxies |
//! | `observation` | what a zone says about a stage |
//! | `progress` | whether a stage goes on, has passed or has failed |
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
