//! The row that orders all writes, and the decisions about the lease and revisions. No I/O.
//!
//! The lease is Kuma's: its holder writes a new number to a row of `locks` every second, and others take over when that
//! number has not changed for [`LEASE_DURATION`]. So Kuma and this control plane never lead together.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::Instant;

/// Kuma's values.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const LEASE_DURATION: Duration = Duration::from_secs(5);

/// More than a store commits on average over its lifetime. See [`Head::unused_revision`].
const REVISIONS_PER_SECOND_MAX: u64 = 10_000;

/// The row of `store_head`, with Kuma's leader lock.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Head {
    pub(crate) revision: u64,
    /// The revisions between these two were skipped at the last reset.
    pub(crate) skipped_from: u64,
    pub(crate) skipped_to: u64,
    /// The revision at which the writes of others were last adopted. No resource has a lower version.
    pub(crate) adopted: u64,
    /// Whether another program has written to `resources` since then.
    pub(crate) written_by_others: bool,
    /// Whether the server or the table is not that of the last reset: after a restart, a failover or a restore.
    pub(crate) has_moved: bool,
    /// The age of the row, in seconds.
    pub(crate) age_s: u64,
    /// The fence: it grows with each new leader.
    pub(crate) term: u64,
    /// The last of our replicas that has held the lock.
    pub(crate) leader: Option<String>,
    /// Who holds the lock now, and the number of its last heartbeat.
    pub(crate) holder: Option<String>,
    pub(crate) heartbeat: Option<i64>,
}

impl Head {
    /// Whether the log may not lead from `known` to the content of the table.
    pub(crate) fn needs_reset(&self, known: u64) -> bool {
        self.written_by_others || self.has_moved || self.revision < known
    }

    /// Where revisions continue after a reset. Clients may remember revisions that a restored database and all running replicas
    /// have never seen, so only the clock gives a number that is higher than all of them.
    pub(crate) fn unused_revision(&self, known: u64) -> u64 {
        let by_clock = if self.revision == 0 { 0 } else { (self.age_s + 1) * REVISIONS_PER_SECOND_MAX };
        by_clock.max(self.revision.max(known) + 1)
    }

    /// Whether the database has lost a revision that it had committed.
    pub(crate) fn has_lost(&self, known: u64) -> bool {
        self.skipped_from < known && known < self.skipped_to
    }
}

/// Who has the lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lease {
    Own,
    /// It was released, or has expired.
    Free,
    OtherReplica,
    Kuma(String),
}

/// The last heartbeat, and when it was first seen.
#[derive(Debug, Default)]
pub(crate) struct LeaseObserver(Option<(i64, Instant)>);

impl LeaseObserver {
    pub(crate) fn observe(&mut self, head: &Head, own: &str, now: Instant) -> Lease {
        let Some(heartbeat) = head.heartbeat else { return Lease::Free };
        let since = self.0.filter(|(last, _)| *last == heartbeat).map_or(now, |(_, since)| since);
        self.0 = Some((heartbeat, since));
        match head.holder.as_deref().unwrap_or_default() {
            holder if holder == own => Lease::Own,
            _ if now - since >= LEASE_DURATION => Lease::Free,
            holder if head.leader.as_deref() == Some(holder) => Lease::OtherReplica,
            holder => Lease::Kuma(holder.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_free_after_five_seconds_without_a_heartbeat() {
        let mut observer = LeaseObserver::default();
        let start = Instant::now();
        for (second, holder, heartbeat, expected) in [
            (0, "kuma", Some(1), Lease::Kuma("kuma".to_owned())),
            (5, "kuma", Some(1), Lease::Free),
            (6, "other", Some(2), Lease::OtherReplica),
            (20, "other", Some(3), Lease::OtherReplica),
            (24, "other", Some(3), Lease::OtherReplica),
            (25, "other", Some(3), Lease::Free),
            (26, "own", Some(4), Lease::Own),
            (40, "own", Some(4), Lease::Own),
            (41, "kuma", None, Lease::Free),
        ] {
            let head = Head { leader: Some("other".into()), holder: Some(holder.into()), heartbeat, ..Head::default() };
            assert_eq!(observer.observe(&head, "own", start + Duration::from_secs(second)), expected, "{second}");
        }
    }

    #[test]
    fn a_revision_is_never_used_twice() {
        for (revision, age_s, known, expected) in [(0, 60, 0, 1), (7, 60, 0, 610_000), (7, 0, 20_000, 20_001)] {
            assert_eq!(Head { revision, age_s, ..Head::default() }.unused_revision(known), expected);
        }
    }
}
