//! Finds steady calls that end with a change. Calls also end for other reasons, so the change is part of the evidence.

use std::ops::RangeInclusive;

use super::{CURRENT_S, Episode, Symptom};
use crate::report::REPORT_INTERVAL_MAX_S;
use crate::timeline::{Timeline, UnixSeconds, bucket_length_s};

/// Calls have stopped when there were none for this long.
const SILENCE_MIN_S: u32 = 2 * REPORT_INTERVAL_MAX_S;
/// After this time, stopped calls are no longer reported.
pub const STOP_REPORTED_S: u32 = 900;
/// The seconds from a change to the last report of the calls that it stops.
const DELAY_S: RangeInclusive<i64> = -10..=30;
/// Steady calls have no longer pause than this in their last minute.
const PAUSE_MAX_S: u32 = REPORT_INTERVAL_MAX_S + 5;
const CALLS_MIN: f64 = 20.0;

/// Whether a change at this time can have stopped calls whose last report came at `last_report`.
pub fn can_stop_calls(change: UnixSeconds, last_report: UnixSeconds) -> bool {
    DELAY_S.contains(&(i64::from(last_report) - i64::from(change)))
}

/// Whether calls that were last reported at this time may have been stopped by one of the changes.
pub(crate) fn may_have_stopped(last_report: UnixSeconds, changes: &[UnixSeconds], now: UnixSeconds) -> bool {
    (SILENCE_MIN_S..STOP_REPORTED_S).contains(&now.saturating_sub(last_report))
        && changes.iter().any(|change| can_stop_calls(*change, last_report))
}

impl Timeline {
    /// The episode of [`Symptom::Stopped`], if the calls were steady until one of the changes.
    pub fn find_stop(&self, changes: &[UnixSeconds], now: UnixSeconds) -> Option<Episode> {
        let since = self.0.last()?.start;
        if !may_have_stopped(since, changes, now) {
            return None;
        }
        let older = self.0.iter().rposition(|bucket| bucket.start + CURRENT_S <= since)?;
        let last_minute = &self.0[older..];
        let is_steady = last_minute
            .windows(2)
            .all(|pair| pair[1].start - pair[0].start <= PAUSE_MAX_S.max(bucket_length_s(since, pair[0].start)));
        let before = self.sum_since(last_minute[0].start);
        (is_steady && before.activity() - before.failed(|_| true) >= CALLS_MIN).then(|| Episode {
            symptom: Symptom::Stopped,
            since,
            recent: crate::CallTally::default(),
            before,
            before_s: since - last_minute[0].start,
            usual_ms: None,
        })
    }
}
