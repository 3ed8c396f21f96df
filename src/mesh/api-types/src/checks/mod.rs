//! The catalog of the problems that `GET /check` and `kumactl check` can report. Each problem has a code, a meaning, a remedy
//! and a link to the manual.
//!
//! - `finding` has the types of codes and findings, and the report that groups problems by code.
//! - `reasons` has the meaning and the remedy for each reason why a resource is not in effect.
//! - `codes` has all other codes.
//! - `settings` finds unsafe settings in the response of `GET /config`.
//! - `reference` is a test that generates `docs/reference/reasons.md`.

pub mod codes;
mod finding;
mod reasons;
#[cfg(test)]
mod reference;
mod settings;

pub use finding::{CheckCode, CheckFinding, CheckReport, CheckSeverity, CheckedTraffic};
pub use settings::{UNAUTHENTICATED, localhost_is_admin, reads_are_open, unsafe_settings, writes_are_open};
