//! What happened to calls, from the reports of proxies.
//!
//! 1. `directory` names the services and instances of a mesh, and `facts` combines the answers of zones.
//! 2. `problems` finds the calls that fail now and where, `severity` chooses their codes, and `chains` finds which failure causes
//!    another. `denials` tells intended denials from outages.
//! 3. `policies` adds the policy behind a problem, `changes` the changes that reached its proxies, `remedies` judges their rollback,
//!    and `wording` describes it.
//! 4. `summary` gives the rates of services, each with the severity of its problems.

mod chains;
mod changes;
mod denials;
mod directory;
mod facts;
mod policies;
mod problems;
mod remedies;
mod severity;
mod summary;
#[cfg(test)]
mod tests;
mod wording;

pub use directory::{MeshDirectory, TrafficFilter};
pub use facts::{TrafficClock, TrafficFacts};
pub use policies::{ProblemRequest, is_about_other_requests};
pub use problems::CallProblem;
pub use remedies::{NeededCalls, is_harmless};
