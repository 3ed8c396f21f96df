//! What happened to calls, from the reports of proxies.
//!
//! 1. `directory` names the services and instances of a mesh, and `facts` combines the answers of zones.
//! 2. `summary` gives their rates.
//! 3. `problems` finds the calls that fail now and where, `chains` which failure causes another, and `wording` says so.

mod chains;
mod directory;
mod facts;
mod problems;
mod summary;
#[cfg(test)]
mod tests;
mod wording;

pub use directory::{MeshDirectory, TrafficFilter};
pub use facts::{TrafficClock, TrafficFacts};
pub use problems::CallProblem;
pub use wording::ProblemRequest;
