//! Tells the operator that telemetry is lost.

use std::sync::Arc;

use server::limits::LogLimit;

/// Gets what is lost, such as `logs for the collector otel`, and the reason.
type Report = dyn Fn(&str, &str) + Send + Sync;

/// Logs the losses of one proxy, and passes them to its control plane. Clones share the limit for the log.
#[derive(Clone)]
pub struct LossReporter {
    report: Arc<Report>,
    warnings: Arc<LogLimit>,
}

impl LossReporter {
    pub fn new(report: impl Fn(&str, &str) + Send + Sync + 'static) -> Self {
        Self { report: Arc::new(report), warnings: Arc::new(LogLimit::once_a_minute()) }
    }

    /// The same reporter with its own limit for the log, so that one receiver does not hide another.
    pub(crate) fn for_receiver(&self) -> Self {
        Self { warnings: Arc::new(LogLimit::once_a_minute()), ..self.clone() }
    }

    pub(crate) fn add(&self, what: &str, reason: &str) {
        if self.warnings.allows() {
            tracing::warn!(reason, "dropping {what}");
        }
        (self.report)(what, reason);
    }
}
