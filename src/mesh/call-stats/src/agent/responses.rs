//! Tells a request that its user cancels from one that is overdue, and a stalled response from one that makes progress.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::line::{CallLine, PENDING_INTERVAL_S};
use crate::tally::CallTally;
use crate::timeline::UptimeSeconds;

/// A response is overdue after this many times the 95th percentile.
const OVERDUE_FACTOR: f64 = 1.5;
/// With fewer responses, the usual latency is unknown.
const RESPONSES_MIN: f64 = 3.0;
/// Older responses lose half of their weight in this time.
const HALF_LIFE_S: u32 = 1800;
/// Further open responses count as making progress.
const OPEN_RESPONSES_MAX: usize = 10_000;

/// How long the responses of one target usually take.
#[derive(Debug, Default)]
pub(super) struct UsualLatency {
    responses: CallTally,
    last_halved: UptimeSeconds,
    /// Responses before this time belong to an incident, and must not become the usual ones.
    paused_until: UptimeSeconds,
}

impl UsualLatency {
    pub(super) fn add_response(&mut self, now: UptimeSeconds, millis: u64) {
        if now >= self.last_halved + HALF_LIFE_S {
            self.last_halved = now;
            self.responses.latencies.iter_mut().for_each(|count| *count /= 2);
        }
        if now >= self.paused_until {
            self.responses.add_latencies(millis, 1);
        }
    }

    /// Notes a client that left without a response, and returns whether the response was overdue.
    pub(super) fn judge_departure(&mut self, now: UptimeSeconds, waited_ms: u64) -> bool {
        let Some(usual_ms) = self.responses.latency_ms(0.95).filter(|_| self.responses.responses() >= RESPONSES_MIN)
        else {
            return true;
        };
        let is_overdue = waited_ms as f64 > OVERDUE_FACTOR * usual_ms;
        if is_overdue {
            self.paused_until = now + PENDING_INTERVAL_S;
        }
        is_overdue
    }
}

/// The responses that have begun, but not ended.
///
/// An identifier in each line would slow down all requests. Instead, a response is recognized by the other fields of its
/// periodic lines, which stay the same while it stalls.
#[derive(Debug, Default)]
pub(super) struct OpenResponses {
    /// By the hash of those fields.
    seen: HashMap<u64, Sighting>,
    last_pruned: UptimeSeconds,
}

#[derive(Debug)]
struct Sighting {
    first_duration_ms: u64,
    last_time: UptimeSeconds,
}

impl OpenResponses {
    /// Notes a periodic line, and returns whether its response has had no new bytes since the previous one.
    pub(super) fn add_line(&mut self, now: UptimeSeconds, line: &CallLine<'_>) -> bool {
        if now >= self.last_pruned + PENDING_INTERVAL_S {
            self.last_pruned = now;
            self.seen.retain(|_, it| now <= it.last_time + 2 * PENDING_INTERVAL_S);
        }
        let progress = line.read_progress();
        // Either side of a WebSocket may be silent.
        let Some(duration_ms) = progress.duration_ms.filter(|_| line.result != Some(101)) else { return false };
        let mut hasher = DefaultHasher::new();
        (line.target, line.hosts, line.latency_ms, line.path, progress.server_bytes).hash(&mut hasher);
        let key = hasher.finish();
        if self.seen.len() >= OPEN_RESPONSES_MAX && !self.seen.contains_key(&key) {
            return false;
        }
        let sighting = self.seen.entry(key).or_insert(Sighting { first_duration_ms: duration_ms, last_time: now });
        sighting.last_time = now;
        sighting.first_duration_ms = sighting.first_duration_ms.min(duration_ms);
        duration_ms - sighting.first_duration_ms > u64::from(PENDING_INTERVAL_S) * 1000 / 2
    }
}
