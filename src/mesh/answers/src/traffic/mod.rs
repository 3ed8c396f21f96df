//! Live traffic, from two readings of the statistics of Envoys.
//!
//! 1. `selection` finds the services of a question.
//! 2. In each zone, `sample` chooses proxies, `statistics` parses their answers, and `measurement` adds them up.
//! 3. `denials` tells which of the refused calls the mesh has denied.
//! 4. `summary` combines the zones.

mod denials;
mod measurement;
mod sample;
mod selection;
mod statistics;
mod summary;
mod tally;
#[cfg(test)]
mod tests;

pub use denials::RefusedCall;
pub use measurement::ZoneTraffic;
pub use sample::ProxySample;
pub use selection::{TrafficFilter, TrafficSelection};
pub use statistics::{ProxyActivity, StatsError, StatsReading};
pub use summary::summarize;
