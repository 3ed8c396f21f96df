//! Who may call a service, and which services it may call.
//!
//! Each zone first lists its workloads ([`participants`]). Then each zone decides about the calls that end at its own proxies
//! ([`decide`]), with the code of previews and explanations. The cost grows with callers plus servers, not with their product.

mod decisions;
mod participants;
mod report;
#[cfg(test)]
mod tests;

pub use decisions::decide;
pub use participants::{Participants, participants};
pub use report::Neighbors;
