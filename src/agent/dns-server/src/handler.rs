//! Replaces the table of names when the control plane sends another.

use std::sync::{Mutex, PoisonError};

use anyhow::Result;
use dynamic_config::DocumentHandler;
use tokio::time::Instant;

use crate::counts;
use crate::records::{Records, SharedRecords};

/// Takes the table from dynamic configuration.
pub struct DnsHandler {
    records: SharedRecords,
    report_configured: Box<dyn Fn() + Send + Sync>,
    /// When it began to wait for the first table.
    waits_since: Mutex<Option<Instant>>,
}

impl DnsHandler {
    /// Replaces `records`, and calls `report_configured` after each change.
    pub fn new(records: SharedRecords, report_configured: impl Fn() + Send + Sync + 'static) -> Self {
        Self { records, report_configured: Box::new(report_configured), waits_since: Mutex::new(Some(Instant::now())) }
    }
}

impl DocumentHandler for DnsHandler {
    fn path(&self) -> &'static str {
        "/dns"
    }

    fn changed(&self, body: Option<&[u8]>) -> Result<()> {
        let records = body.map(Records::parse).transpose()?.unwrap_or_default();
        tracing::debug!(names = records.count_names(), "DNS table replaced");
        counts::names(records.count_names());
        self.records.replace(records);
        if let Some(begun) = self.waits_since.lock().unwrap_or_else(PoisonError::into_inner).take() {
            counts::configured(begun);
        }
        (self.report_configured)();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removed_configuration_empties_the_table() {
        let records = SharedRecords::default();
        let handler = DnsHandler::new(records.clone(), || ());
        handler.changed(Some(br#"{"records":[{"name":"a","ips":["1.1.1.1"]}]}"#)).unwrap();
        assert!(records.current().lookup("a").is_some());
        handler.changed(None).unwrap();
        assert!(records.current().lookup("a").is_none());
        assert!(handler.changed(Some(b"{")).is_err());
    }
}
