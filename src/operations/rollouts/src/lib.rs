//! The controller of staged rollouts. A MeshRollout applies changed policies to more proxies in each stage. This crate moves
//! it through its stages, and reverts it when a stage fails.
//!
//! The leader of the control plane at which a rollout was created writes its status. Zones get the part of it that names their
//! proxies, and serve these from a second view of the mesh (`xds::view::StagedView`).
//!
//! A rollout of `kumactl apply --stages` writes its policies at its end. An automatic rollout delivers policies that are already
//! stored: until its end, the store holds them back (`State::in_effect`). All other steps are the same for both.
//!
//! | module | what it contains |
//! |---|---|
//! | `policies` | the stored form of the policies of a rollout, their final write, and direct writes that end it |
//! | `automatic` | creates the rollouts for stored changes that ask for stages |
//! | `authors` | who has asked for a rollout, and the end of the rollouts of a revoked user |
//! | `selection` | which proxies a stage gets |
//! | `calls` | whether the calls of a stage are worse than before the rollout, and worse than at the other proxies |
//! | `baseline` | the failures from before a rollout, which are stored so that they survive a restart |
//! | `backends` | whether one backend of a route is worse than the others |
//! | `drains` | how the stages of MeshDrains differ: calls move on purpose, and the drained zone may fail |
//! | `observation` | a zone's report about the proxies and calls of a stage |
//! | `progress` | whether a stage continues, has passed or has failed |
//! | `evidence` | which calls speak for a stage, and which it has not exercised |
//! | `queue` | which rollout of a mesh runs next, and which ended ones are deleted |
//! | `undo` | takes a completed rollout back |
//! | `controller` | the leader's loop, and how a zone judges the stages of its global control plane; the only module with I/O |

mod authors;
mod automatic;
mod backends;
mod baseline;
mod calls;
mod controller;
mod drains;
mod evidence;
mod observation;
mod policies;
mod progress;
mod queue;
mod selection;
#[cfg(test)]
mod tests;
mod undo;

pub use authors::RevokedAuthor;
pub use automatic::{CompletedWrite, DirectWrite};
pub use baseline::RolloutBaseline;
pub use controller::{RolloutZones, run};
pub use drains::DrainStage;
pub use observation::{StageFacts, StageObservation, StageRequest, ZoneResults};
pub use policies::{RolloutHome, RolloutWriteError, build_write};
pub use progress::describe_broken;
pub use selection::{ZoneCandidates, rate_candidates};
pub use undo::UndoError;
