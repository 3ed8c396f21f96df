//! The settings that all notifications share.

use api_types::RecordedFinding;
use api_types::checks::CheckSeverity;

pub(super) struct MessageFormat {
    /// The lowest severity that is notified.
    pub(super) severity: CheckSeverity,
    /// The address of the web interface, without a slash at its end.
    pub(super) gui_url: String,
}

impl MessageFormat {
    pub(super) fn includes(&self, finding: &RecordedFinding) -> bool {
        finding.severity <= self.severity
    }

    pub(super) fn link(&self) -> String {
        format!("{}/findings", self.gui_url)
    }
}
