//! Settings of the global side.

use std::sync::Arc;
use std::time::Duration;

use super::admission::{ZoneAuthentication, ZoneTokenKeys};
use crate::flow::ZonePeer;

/// Settings of the global side.
#[derive(Clone, Debug)]
pub struct GlobalSettings {
    /// This instance, as it shows in ZoneInsights.
    pub instance_id: String,
    /// Version of this control plane.
    pub version: String,
    /// What zones must prove.
    pub authentication: ZoneAuthentication,
    /// The keys that validate zone tokens.
    pub token_keys: ZoneTokenKeys,
    /// `multizone.global.kds.maxMsgSize`: the longest message of a zone of Kuma, in bytes.
    pub message_len_max: usize,
    /// `quotas.zone`: what one zone may store here.
    pub zone_quota: store::Quota,
    /// `multizone.global.kds.sendAllSecrets`.
    pub sends_all_secrets: bool,
    /// `multizone.global.kds.labels.skipPrefixes`.
    pub skipped_labels: Arc<[String]>,
    /// `multizone.global.kds.zoneInsightFlushInterval`.
    pub insight_flush_interval: Duration,
    /// `metrics.zone.idleTimeout`: a subscription without a heartbeat for this time is closed.
    pub idle_timeout: Duration,
    /// `metrics.zone.subscriptionLimit`: so many subscriptions a ZoneInsight remembers.
    pub subscriptions_max: usize,
}

impl GlobalSettings {
    /// A zone of this project, with the settings that decide what it is sent.
    pub fn peer(&self, zone: &str) -> ZonePeer {
        let skipped_labels = Arc::clone(&self.skipped_labels);
        ZonePeer { skipped_labels, gets_all_secrets: self.sends_all_secrets, ..ZonePeer::new(zone) }
    }

    /// The identifier of the store with these settings. After they have changed, or the zone has learned to check requests,
    /// it gets everything again.
    pub(super) fn feed_id(&self, store_id: &str, zone: &ZonePeer) -> String {
        let requests = if zone.checks_requests { " requests" } else { "" };
        format!("{store_id} {} {}{requests}", self.sends_all_secrets, self.skipped_labels.join(","))
    }
}
