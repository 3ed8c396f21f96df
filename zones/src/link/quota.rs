//! Tracks the quota usage of a connected zone. The usage includes the changes that are about to be committed.

use model::Resource;
use store::{Quota, QuotaExceeded, QuotaUsage, Tenant};

use crate::flow::ResourceCopy;

/// The quota of a zone and its usage.
#[derive(Debug)]
pub(super) struct ZoneUsage {
    zone: Tenant,
    quota: Quota,
    used: QuotaUsage,
    /// The smallest increase in usage that was rejected for exceeding the quota.
    refused: Option<QuotaUsage>,
}

impl ZoneUsage {
    pub(super) fn new(zone: &str, quota: Quota) -> Self {
        Self { zone: Tenant::Zone(zone.to_owned()), quota, used: QuotaUsage::default(), refused: None }
    }

    /// Recomputes the usage from the zone's `stored` resources.
    pub(super) fn count<'a>(&mut self, stored: impl Iterator<Item = &'a Resource>) {
        if !self.quota.is_off() {
            self.used = stored.map(QuotaUsage::for_resource).fold(QuotaUsage::default(), QuotaUsage::plus);
        }
    }

    /// Subtracts a deleted resource from the usage.
    pub(super) fn release(&mut self, stored: &Resource) {
        self.used = self.used.minus(QuotaUsage::for_resource(stored));
    }

    /// Updates the usage for a copy that replaces `stored`. Fails if the copy would exceed the quota.
    pub(super) fn replace(&mut self, stored: Option<&Resource>, copy: &ResourceCopy) -> Result<(), QuotaExceeded> {
        // If the copy has no status, the stored status is kept, and still counts toward the quota.
        let status = copy.status.as_ref().or_else(|| stored?.status.as_ref());
        let after = QuotaUsage::for_content(&copy.labels, &copy.spec, status);
        let before = stored.map(QuotaUsage::for_resource).unwrap_or_default();
        let growth = after.minus(before);
        if let Err(exceeded) = self.quota.check(&self.zone, self.used, growth) {
            exceeded.record();
            self.refused = Some(self.refused.map_or(growth, |smallest| smallest.min(growth)));
            return Err(exceeded);
        }
        self.used = self.used.minus(before).plus(after);
        Ok(())
    }

    /// Whether a rejected resource would fit into the quota now.
    pub(super) fn has_room_again(&self) -> bool {
        self.refused.is_some_and(|growth| self.quota.check(&self.zone, self.used, growth).is_ok())
    }
}
