//! What changes of resources would do to the proxies of a mesh.
//!
//! The changes are folded into the view, and the configuration of each affected proxy is generated from both views. Resources
//! that proxies share are compared once.

mod affected_calls;
mod broken_calls;
mod connections;
mod differences;
mod fields;
mod limits;
mod permissions;
mod proxies;
mod rates;
mod routes;
mod seen;
#[cfg(test)]
pub(crate) mod tests;
mod wording;

pub use fields::field_changes;
pub use limits::{LIMITING_KINDS, MeasuredTraffic, list_exceeded_limits, list_limited_services};
pub use permissions::denies_calls;
pub use proxies::{MeshComparison, PreviewDetail, compare};
pub use rates::{CallRates, omit_active_callers, rank_by_rate};
pub use seen::list_seen_breaks;
