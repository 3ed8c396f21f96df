//! Compares the callers that servers have accepted with the permissions.
//!
//! 1. `ports` finds the instances and rules of each port in a view.
//! 2. `denials` lists the callers that the end of audit mode, or a change, would deny.
//! 3. `zone` reviews the callers of one zone, and `policies` turns the reviews of all zones into permissions.
//! 4. `plaintext` names the callers that strict mTLS would refuse.

mod denials;
mod plaintext;
mod policies;
mod ports;
#[cfg(test)]
mod tests;
mod zone;

pub use denials::{has_audit_rules, list_audited, list_newly_denied, sort_recent_first};
pub use plaintext::describe_plaintext_callers;
pub use policies::generate_permissions;
pub use zone::{CallerReporting, FailoverCallers, ZoneCallers, review_callers};
