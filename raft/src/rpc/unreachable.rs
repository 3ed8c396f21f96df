//! Logs once when a replica stops answering, and once when it answers again.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::format::raft_types::ReplicaId;

/// How many consecutive calls must fail before a replica is logged as unreachable. A single failure is not logged,
/// because a mere restart of the replica can cause one.
const UNANSWERED_MIN: u32 = 2;

/// A change in the reachability of a replica, which is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Lost,
    /// The replica responds again, after an outage of this many seconds.
    Back(u64),
}

#[derive(Debug)]
struct Outage {
    since: Instant,
    unanswered: u32,
}

/// The replicas that do not answer.
#[derive(Debug, Default)]
pub(crate) struct UnreachableReplicas {
    outages: BTreeMap<ReplicaId, Outage>,
}

impl UnreachableReplicas {
    /// Records the result of a call to a replica, and logs if the replica has become unreachable or reachable again.
    pub(crate) fn record(&mut self, id: ReplicaId, address: &str, answer: Result<(), &dyn std::fmt::Display>) {
        match (self.change(id, answer.is_ok()), answer) {
            (Some(Change::Lost), Err(why)) => tracing::warn!(replica = id, address, %why, "replica does not answer"),
            (Some(Change::Back(seconds)), _) => tracing::info!(replica = id, address, seconds, "replica answers again"),
            _ => {}
        }
    }

    /// Removes replicas that left the group.
    pub(crate) fn retain(&mut self, is_member: impl Fn(ReplicaId) -> bool) {
        self.outages.retain(|id, _| is_member(*id));
    }

    fn change(&mut self, id: ReplicaId, has_answered: bool) -> Option<Change> {
        if has_answered {
            let outage = self.outages.remove(&id).filter(|outage| outage.unanswered >= UNANSWERED_MIN)?;
            return Some(Change::Back(outage.since.elapsed().as_secs()));
        }
        let outage = self.outages.entry(id).or_insert_with(|| Outage { since: Instant::now(), unanswered: 0 });
        outage.unanswered = outage.unanswered.saturating_add(1);
        (outage.unanswered == UNANSWERED_MIN).then_some(Change::Lost)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_outage_is_logged_once_and_its_end_once() {
        let mut unreachable = UnreachableReplicas::default();
        let mut told = Vec::new();
        for has_answered in [true, false, true, false, false, false, false, true, true] {
            told.push(unreachable.change(7, has_answered));
            tokio::time::advance(Duration::from_secs(2)).await;
        }
        let expected = [None, None, None, None, Some(Change::Lost), None, None, Some(Change::Back(8)), None];
        assert_eq!(told, expected);
    }

    #[test]
    fn removed_replicas_are_forgotten() {
        let mut unreachable = UnreachableReplicas::default();
        unreachable.change(7, false);
        unreachable.retain(|id| id != 7);
        assert_eq!(unreachable.change(7, false), None);
    }
}
