//! The status of a zone's connection to the global control plane. Other parts of the zone's control plane read this status.

use model::{Expiry, Timestamp};

use super::error::LinkError;

/// The state of the connection to the global control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GlobalStatus {
    /// Whether this instance is connected.
    pub connected: bool,
    /// Why the latest attempt failed, or the latest connection ended.
    pub error: Option<String>,
    /// Resources of this zone that the global control plane refused.
    pub refused: Vec<crate::link::RefusedResource>,
    /// The time at which this leader's connection outage began, and the cause in a form that is safe to show to anonymous
    /// clients.
    pub outage: Option<(Timestamp, String)>,
    /// The expiry of the token with which this replica will connect next.
    pub token: Option<Expiry>,
}

impl GlobalStatus {
    pub(super) fn connect(&mut self) {
        (self.connected, self.error, self.outage) = (true, None, None);
    }

    pub(super) fn disconnect(&mut self, error: &LinkError) {
        let since = self.outage.take().map_or_else(clock::now, |(since, _)| since);
        (self.connected, self.error, self.outage) =
            (false, Some(error.to_string()), Some((since, error.public_cause())));
        self.refused.clear();
    }
}
