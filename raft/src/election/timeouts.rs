//! Election timeouts: the configured values, plus multiples of the round-trip time to the farthest voter.
//!
//! Scaling with the round-trip time lets the same defaults work within one rack and across continents. The multiples leave
//! time for a TLS handshake, a retransmission, or TCP slow start before a large log entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rand::Rng;

use crate::format::raft_types::ReplicaId;
use crate::settings::RaftSettings;

/// The round-trip time to a voter is the minimum of this many samples, so that a TLS handshake or a busy machine is not
/// mistaken for network distance.
const SAMPLES: usize = 3;

/// The cap on the measured round-trip time, which limits how much an overloaded voter can delay a failover.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The minimum time that a request waits for a leader. On a local network, a successful election takes less time than this.
const LEADER_WAIT_MIN: Duration = Duration::from_secs(2);

/// The election timeouts of one replica. Clones share the round-trip time samples.
#[derive(Clone, Debug)]
pub(crate) struct ElectionTimeouts {
    min: Duration,
    max: Duration,
    commit: Duration,
    round_trips: Arc<Mutex<BTreeMap<ReplicaId, [Duration; SAMPLES]>>>,
}

impl ElectionTimeouts {
    pub(crate) fn from_settings(settings: &RaftSettings) -> Self {
        let min = settings.election_timeout_min;
        let max = settings.election_timeout_max;
        Self { min, max, commit: settings.commit_timeout, round_trips: Arc::default() }
    }

    /// Records a round-trip time sample for replica `id`, and drops the samples of replicas that are not in `voters`.
    pub(crate) fn record_round_trip(&self, id: ReplicaId, sample: Duration, voters: &BTreeSet<ReplicaId>) {
        let mut all = self.round_trips.lock().unwrap_or_else(PoisonError::into_inner);
        let samples = all.entry(id).or_insert([sample; SAMPLES]);
        samples.rotate_right(1);
        samples[0] = sample;
        all.retain(|id, _| voters.contains(id));
    }

    /// The round-trip time to the farthest voter; zero before the first answer.
    pub(crate) fn round_trip(&self) -> Duration {
        let all = self.round_trips.lock().unwrap_or_else(PoisonError::into_inner);
        let farthest = all.values().filter_map(|samples| samples.iter().min()).max();
        farthest.copied().unwrap_or_default().min(ROUND_TRIP_MAX)
    }

    /// How long after a heartbeat a follower rejects all candidates.
    pub(crate) fn lease(&self) -> Duration {
        self.max + self.round_trip() * 6
    }

    /// A random delay before an election, rounded to whole milliseconds. Simulation tests rely on the rounding: they
    /// configure a range that is one millisecond wide, and so always get the same delay.
    pub(crate) fn random(&self) -> Duration {
        let spread = u32::try_from(self.max.saturating_sub(self.min).as_millis()).unwrap_or(u32::MAX);
        self.min + Duration::from_millis(rand::rng().random_range(0..spread.max(1)).into())
    }

    /// Extra time added to the election timeout, so that the votes of one election can arrive before the next election
    /// starts.
    pub(crate) fn vote_delay(&self) -> Duration {
        self.round_trip() * 2
    }

    /// The longest time from the last heartbeat until a follower starts a pre-vote. After this time, the follower
    /// reports that it has no leader.
    pub(crate) fn leader_silence(&self) -> Duration {
        self.lease() + self.max + self.vote_delay()
    }

    /// A leader steps down after it has had no response from a majority for this long. Usually the followers have elected a
    /// new leader by then.
    pub(crate) fn quorum_loss(&self) -> Duration {
        self.leader_silence() + self.max + self.vote_delay()
    }

    /// How long a write or a consistent read waits for a leader.
    pub(crate) fn leader_wait(&self) -> Duration {
        LEADER_WAIT_MIN.max(self.quorum_loss()).min(self.commit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_distance_of_a_voter_counts() {
        let timeouts = ElectionTimeouts::from_settings(&RaftSettings::new(""));
        for (id, sample_ms, expected_ms) in
            [(1, 2, 2), (9, 400, 2), (1, 900, 2), (1, 400, 2), (1, 450, 400), (2, 1, 400)]
        {
            timeouts.record_round_trip(id, Duration::from_millis(sample_ms), &BTreeSet::from([1, 2]));
            assert_eq!(timeouts.round_trip().as_millis(), expected_ms);
        }
    }
}
