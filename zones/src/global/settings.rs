//! The settings with which a global control plane serves its zones.

use std::sync::Arc;
use std::time::Duration;

use super::admission::{ZoneAuthentication, ZoneTokenKeys};
use crate::flow::ZonePeer;

/// Settings of the global side.
#[derive(Clone, Debug)]
pub struct GlobalSettings {
    /// The ID of this instance, as it appears in ZoneInsights.
    pub instance_id: String,
    /// Version of this control plane.
    pub version: String,
    /// How zones must authenticate.
    pub authentication: ZoneAuthentication,
    /// The keys that validate zone tokens.
    pub token_keys: ZoneTokenKeys,
    /// `multizone.global.kds.maxMsgSize`: the maximum size of a KDS message in bytes.
    pub message_len_max: usize,
    /// `quotas.zone`: how much one zone may store on the global control plane.
    pub zone_quota: store::Quota,
    /// `multizone.global.kds.sendAllSecrets`: whether zones also get the Secrets that nothing refers to.
    pub sends_all_secrets: bool,
    /// `multizone.global.kds.labels.skipPrefixes`: labels with these prefixes are not sent to zones.
    pub skipped_labels: Arc<[String]>,
    /// `multizone.global.kds.zoneInsightFlushInterval`: how often a changed ZoneInsight is written.
    pub insight_flush_interval: Duration,
    /// `metrics.zone.idleTimeout`: a subscription without a heartbeat for this time is closed.
    pub idle_timeout: Duration,
    /// `metrics.zone.subscriptionLimit`: how many subscriptions a ZoneInsight keeps.
    pub subscriptions_max: usize,
}

impl GlobalSettings {
    /// Describes a zone that runs this release, with the settings that decide which resources it gets.
    pub fn peer(&self, zone: &str) -> ZonePeer {
        let skipped_labels = Arc::clone(&self.skipped_labels);
        ZonePeer { skipped_labels, gets_all_secrets: self.sends_all_secrets, ..ZonePeer::new(zone) }
    }

    /// Builds the store identifier that is sent to a zone. The zone saves the identifier with its resume position. The identifier
    /// includes the settings and capabilities that decide which resources the zone gets. If one of these changes, the saved
    /// identifier no longer matches, so the zone gets all resources again.
    pub(super) fn feed_id(&self, store_id: &str, zone: &ZonePeer) -> String {
        // Zones persist this identifier, so a change of its format causes a resync.
        let schema: String = zone.schema.list_names().iter().flat_map(|name| [" ", name]).collect();
        format!("{store_id} {} {}{schema}", self.sends_all_secrets, self.skipped_labels.join(","))
    }
}
