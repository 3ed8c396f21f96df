//! Passes on the metrics, access logs and traces of a proxy. Envoy hands them to `kuma-dp` through Unix sockets and a pipe, and
//! the dynamic configuration says where they go.
//!
//! | directory | what it contains |
//! |---|---|
//! | `access_log` | forwards access logs from a named pipe over TCP |
//! | `metrics` | the merged metrics of Envoy, the application and `kuma-dp`, for Prometheus |
//! | `otel` | sends access logs, traces and metrics to OpenTelemetry collectors |

pub mod access_log;
mod metrics;
mod otel;
mod sources;

pub use crate::metrics::OwnMetrics;
pub use crate::sources::TelemetrySources;
