//! Passes on the metrics, access logs and traces of a proxy. Envoy hands them to `kuma-dp` through Unix sockets and a pipe, and
//! the dynamic configuration says where they go.
//!
//! | directory | what it contains |
//! |---|---|
//! | `access_log` | forwards access logs from a named pipe over TCP |
//! | `metrics` | the merged metrics of Envoy, the application and `kuma-dp`, for Prometheus |
//! | `otel` | sends access logs, traces and metrics to OpenTelemetry collectors |

pub mod access_log;
mod losses;
mod metrics;
mod otel;
mod receivers;
mod sources;

pub use crate::losses::LossReporter;
pub use crate::metrics::OwnMetrics;
pub use crate::otel::OtelEnvironment;
pub use crate::receivers::MeshReceivers;
pub use crate::sources::TelemetrySources;
