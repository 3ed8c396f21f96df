//! What `GET /check` and `kumactl check` can report: each code with its meaning, remedy and place in the manual.

pub mod codes;
mod finding;
mod reasons;
#[cfg(test)]
mod reference;
mod settings;

pub use finding::{CheckCode, CheckFinding, CheckReport, CheckSeverity, CheckedTraffic};
pub use settings::{UNAUTHENTICATED, localhost_is_admin, reads_are_open, unsafe_settings, writes_are_open};
