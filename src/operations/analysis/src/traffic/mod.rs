//! What happened to calls, from the reports of proxies.
//!
//! 1. `directory` names the services and instances of a mesh, and `facts` combines the answers of zones.
//! 2. `summary` gives their rates.
//! 3. `problems` finds the calls that fail now and where, `chains` which failure causes another, and `wording` says so.
//!    `relevance` leaves out what belongs to other calls, and `denials` tells intended denials from outages.

mod chains;
mod denials;
mod directory;
mod facts;
mod problems;
mod relevance;
mod summary;
#[cfg(test)]
mod tests;
mod wording;

pub use directory::{MeshDirectory, TrafficFilter};
pub use facts::{TrafficClock, TrafficFacts};
pub use problems::CallProblem;
pub use relevance::is_about_other_requests;
pub use wording::ProblemRequest;
