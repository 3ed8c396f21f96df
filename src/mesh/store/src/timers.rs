//! Timers for everything that a leader deletes after some time.
//!
//! Both a stored time and the system clock may be wrong by years. So the leader measures each waiting time itself, with the monotonic
//! clock, from when it first sees the reason to delete. A new leader starts again: deleting late does no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Key, Timestamp};
use tokio::time::Instant;

use crate::state::State;

/// How long a record must stay expired and unchanged. That leaves time to fix a clock, and members rewrite their records daily.
const EXPIRY_CONFIRMED_AFTER: Duration = Duration::from_hours(48);

/// A clock that starts at the system time and never jumps. Its times must not be stored, or compared with stored ones.
#[derive(Clone, Copy, Debug)]
pub struct MonotonicClock(Timestamp, Instant);

impl Default for MonotonicClock {
    fn default() -> Self {
        Self(clock::now(), Instant::now())
    }
}

impl MonotonicClock {
    pub fn now(&self) -> Timestamp {
        self.0 + self.1.elapsed()
    }
}

/// One timer for each resource.
#[derive(Clone, Debug, Default)]
pub struct ResourceTimers(BTreeMap<Key, Timer>);

#[derive(Clone, Copy, Debug)]
struct Timer {
    stored: Timestamp,
    started: Timestamp,
}

impl ResourceTimers {
    /// When the `stored` time of a resource was first seen. Another stored time restarts the timer. `now` and the result are times
    /// of a [`MonotonicClock`].
    pub fn observe(&mut self, key: &Key, stored: Timestamp, now: Timestamp) -> Timestamp {
        let new = Timer { stored, started: now };
        let timer = self.0.entry(key.clone()).or_insert(new);
        if timer.stored != stored {
            *timer = new;
        }
        timer.started
    }

    /// Forgets the timers of the other resources.
    pub fn retain(&mut self, keeps: impl Fn(&Key) -> bool) {
        self.0.retain(|key, _| keeps(key));
    }
}

/// Delays the deletion of records with an expiry date, which may be further away than any term of a leader lasts.
#[derive(Debug, Default)]
pub struct ExpiredRecords {
    clock: MonotonicClock,
    timers: ResourceTimers,
}

impl ExpiredRecords {
    /// Takes all records that have expired by the system clock, each with its deletion. Returns the deletions of those that were
    /// expired and unchanged in all calls of the last 48 hours.
    pub fn confirm<T>(&mut self, state: &State, expired: Vec<(Key, T)>) -> Vec<T> {
        let keys: BTreeSet<_> = expired.iter().map(|(key, _)| key).collect();
        let now = self.clock.now();
        self.timers.retain(|key| keys.contains(key));
        let confirmed = expired.into_iter().filter_map(|(key, deletion)| {
            let since = self.timers.observe(&key, state.get(&key)?.meta.modification_time, now);
            (since + EXPIRY_CONFIRMED_AFTER <= now).then_some(deletion)
        });
        confirmed.collect()
    }
}

#[cfg(test)]
mod tests {
    use model::{Labels, Spec};

    use super::*;
    use crate::txn::Txn;

    #[tokio::test(start_paused = true)]
    async fn a_record_is_deleted_when_it_stays_expired_and_unchanged() {
        let key = |name| Key::global(model::registry::CONFIG, name);
        let mut state = State::new();
        let mut records = ExpiredRecords::default();
        let all = &["old", "renewed", "corrected"][..];
        for (day, written, expired, deleted) in [
            (0, all, all, &[][..]),
            (1, &["renewed"], &["old", "renewed"], &[]),
            (2, &[], all, &["old"]),
            (3, &[], all, &["old", "renewed"]),
        ] {
            for name in written {
                let txn = Txn::new().put(key(name), Labels::new(), Spec::from_typed(day).unwrap());
                state.apply(&txn, Timestamp::from_second(day).unwrap(), 1).unwrap();
            }
            let expired = expired.iter().map(|name| (key(name), *name)).collect();
            assert_eq!(records.confirm(&state, expired), deleted, "day {day}");
            tokio::time::advance(Duration::from_hours(24)).await;
        }
    }
}
