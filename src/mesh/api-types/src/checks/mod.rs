//! The problems that `GET /check` and `kumactl check` report. Every check returns [`Finding`]s.
//!
//! A file that has a check declares its codes with [`crate::declare_codes`]. Each [`model::FaultReason`] is a code too.
//! The module `check::catalog` of the crate `diagnostics` lists them all, and generates `docs/reference/reasons.md`.
//!
//! | module | what it contains |
//! |---|---|
//! | `finding` | [`Finding`]: a code, a subject and evidence |
//! | `code` | [`CheckCode`]: the name, severity, meaning and remedy of a kind of problem |
//! | `codes` | the codes of calls, and those that both `kumactl` and the control plane report |
//! | `report` | the JSON of `GET /check`, which groups findings by code |
//! | `client` | the checks of the connection and the user of `kumactl` |
//! | `settings` | the checks of the settings in `GET /config` |

pub mod client;
mod code;
pub mod codes;
mod finding;
mod report;
pub mod settings;

pub use code::{CheckCode, CheckSeverity};
pub use finding::{Finding, FindingEvidence, FindingSubject};
pub use report::{CheckCoverage, CheckItem, CheckReport, CheckedTraffic, FindingGroup};
