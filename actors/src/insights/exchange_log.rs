//! Counts the xDS messages of a stream for the DataplaneInsight.

use model::Timestamp;
use model::kinds::dataplane_insight::{DiscoveryServiceStats, DiscoverySubscriptionStatus};
use xds::ResourceType;
use xds::session::RequestKind;

/// Message counts of one stream, by type.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct ExchangeLog {
    /// The counts for each xDS type. The array must keep six elements, because ingress replicas of every release send six in
    /// their reports. Runtime (RTDS) messages therefore share the last element with `ExtensionConfig`.
    stats: [DiscoveryServiceStats; 6],
    #[serde(skip)]
    last: Option<Timestamp>,
}

impl ExchangeLog {
    pub(crate) fn sent(&mut self, ty: ResourceType, now: Timestamp) {
        self.stats_mut(ty).responses_sent += 1;
        self.last = Some(now);
    }

    fn stats_mut(&mut self, ty: ResourceType) -> &mut DiscoveryServiceStats {
        &mut self.stats[ty.min(ResourceType::ExtensionConfig) as usize]
    }

    /// Counts a request.
    pub(crate) fn count_request(&mut self, ty: ResourceType, heard: RequestKind, now: Timestamp) {
        let stats = self.stats_mut(ty);
        match heard {
            RequestKind::Ack => stats.responses_acknowledged += 1,
            RequestKind::Nack => stats.responses_rejected += 1,
            RequestKind::Subscription | RequestKind::Stale => return,
        }
        self.last = Some(now);
    }

    /// Adopts the counts that an ingress replica reports. Each count is capped at 2^32, so that no sum overflows.
    pub(crate) fn take_counts(&mut self, reported: &Self, now: Timestamp) {
        let mut stats = reported.stats;
        let counts = stats
            .iter_mut()
            .flat_map(|it| [&mut it.responses_sent, &mut it.responses_acknowledged, &mut it.responses_rejected]);
        counts.for_each(|count| *count = (*count).min(1 << 32));
        if stats != self.stats {
            *self = Self { stats, last: Some(now) };
        }
    }

    /// Number of NACKs.
    pub(crate) fn rejected(&self) -> u64 {
        self.stats.iter().map(|stats| stats.responses_rejected).sum()
    }

    /// The status of the subscription. Messages for secrets, filters and the runtime have no counters of their own, and are
    /// counted only in the total.
    pub(crate) fn status(&self) -> DiscoverySubscriptionStatus {
        let stats = |ty: ResourceType| Some(self.stats[ty as usize]);
        let mut total = DiscoveryServiceStats::default();
        for stats in &self.stats {
            total.responses_sent += stats.responses_sent;
            total.responses_acknowledged += stats.responses_acknowledged;
            total.responses_rejected += stats.responses_rejected;
        }
        DiscoverySubscriptionStatus {
            last_update_time: self.last.map(Into::into),
            total: Some(total),
            cds: stats(ResourceType::Cluster),
            eds: stats(ResourceType::Endpoint),
            lds: stats(ResourceType::Listener),
            rds: stats(ResourceType::Route),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_count_in_the_total_only() {
        let mut log = ExchangeLog::default();
        let now = Timestamp::UNIX_EPOCH;
        log.sent(ResourceType::Cluster, now);
        log.count_request(ResourceType::Cluster, RequestKind::Nack, now);
        log.sent(ResourceType::Secret, now);
        log.count_request(ResourceType::Secret, RequestKind::Ack, now);
        log.count_request(ResourceType::Secret, RequestKind::Stale, now);
        let status = log.status();
        let total = status.total.unwrap();
        let cds = status.cds.unwrap();
        assert_eq!((total.responses_sent, total.responses_acknowledged, total.responses_rejected), (2, 1, 1));
        assert_eq!((cds.responses_sent, cds.responses_acknowledged, cds.responses_rejected), (1, 0, 1));
    }
}
