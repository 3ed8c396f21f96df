//! Converts TrafficPermissions, and MeshTrafficPermissions with `from`, for a whole mesh.
//!
//! In Kuma 2.x they amount to one list in which the last matching decision wins (`decisions`). Now allows add up and a
//! deny always wins, so most denials must be subtracted from the allows before them (`rules`).

mod decisions;
mod metrics;
mod rules;

pub(crate) use metrics::{MetricsReaders, find_metrics_readers};
pub(crate) use rules::convert;
