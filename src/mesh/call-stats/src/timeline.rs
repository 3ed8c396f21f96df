//! The tallies of one series over time.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::packed::{push_item, take_item};
use crate::tally::CallTally;

/// A point in time, in seconds since 1970. Durations are plain numbers whose names end in `_s`.
pub type UnixSeconds = u32;
/// A point in time, in seconds since `kuma-dp` started to collect calls.
pub type UptimeSeconds = u32;

/// How long calls are kept.
pub const RETENTION_S: u32 = 3600;
/// The lengths of buckets, from the newest to the oldest.
pub(crate) const STEPS_S: [u32; 3] = [5, 60, 300];
/// The ages from which buckets have the second and the third length.
const AGES_S: [u32; 2] = [60, 600];
/// No honest timeline has more, even if the clocks of replicas differ.
const BUCKETS_MAX: usize = 2 * (RETENTION_S / STEPS_S[0]) as usize;
/// A stored timeline grows by this much, which is enough for a few buckets.
const GROWTH_BYTES: usize = 256;

/// The start of a window that ends now, moved back to the start of a bucket.
pub fn window_start(now: UnixSeconds, length_s: u32) -> UnixSeconds {
    let start = now.saturating_sub(length_s);
    round_down(start, bucket_length_s(now, start))
}

/// How long a bucket with this start can be.
pub fn bucket_length_s(now: UnixSeconds, start: UnixSeconds) -> u32 {
    STEPS_S[AGES_S.iter().filter(|age| now.saturating_sub(start) > **age).count()]
}

pub(crate) fn round_down(time: UnixSeconds, step: u32) -> UnixSeconds {
    time - time % step
}

/// The calls that were reported in some seconds or minutes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeBucket {
    pub start: UnixSeconds,
    /// The seconds from `start` to the first report with a failure.
    pub first_failure_s: Option<u32>,
    pub tally: CallTally,
}

impl TimeBucket {
    fn pack_into(&self, list: &mut Vec<u8>) {
        PackedBucket { start: self.start, first_failure_s: self.first_failure_s, tally: &self.tally.pack() }
            .push_to(list);
    }

    fn add_failure_time(&mut self, first_failure: Option<UnixSeconds>) {
        let added = first_failure.map(|time| time.saturating_sub(self.start));
        self.first_failure_s = self.first_failure_s.into_iter().chain(added).min();
    }

    pub(crate) fn first_failure(&self) -> Option<UnixSeconds> {
        Some(self.start.saturating_add(self.first_failure_s?))
    }
}

/// Buckets with distinct starts, oldest first. In JSON it is one string.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline(pub Vec<TimeBucket>);

impl Timeline {
    /// Adds up the buckets for which `start_of` gives the same time.
    pub fn regroup<'a>(
        buckets: impl IntoIterator<Item = &'a TimeBucket>,
        start_of: impl Fn(UnixSeconds) -> UnixSeconds,
    ) -> Self {
        let mut all = Vec::<TimeBucket>::new();
        for bucket in buckets {
            let start = start_of(bucket.start);
            let index = all.binary_search_by_key(&start, |it| it.start).unwrap_or_else(|index| {
                all.insert(index, TimeBucket { start, ..TimeBucket::default() });
                index
            });
            all[index].tally.add(&bucket.tally);
            all[index].add_failure_time(bucket.first_failure());
        }
        Self(all)
    }

    /// This timeline, preceded by the buckets of `past` that are older than all of its own.
    #[must_use]
    pub fn with_past(&self, past: &Self) -> Self {
        let oldest = self.0.first().map_or(UnixSeconds::MAX, |bucket| bucket.start);
        Self(past.0.iter().take_while(|bucket| bucket.start < oldest).chain(&self.0).cloned().collect())
    }

    /// Combines two counts of the same calls, each of which may lack some. Of two buckets with one start, the fuller one stays.
    pub(crate) fn complete(&mut self, other: Self) {
        for bucket in other.0 {
            match self.0.binary_search_by_key(&bucket.start, |it| it.start) {
                Ok(index) if self.0[index].tally.rank() < bucket.tally.rank() => self.0[index] = bucket,
                Ok(_) => {}
                Err(index) => self.0.insert(index, bucket),
            }
        }
    }

    /// The buckets that start at this time or later.
    pub fn since(&self, start: UnixSeconds) -> &[TimeBucket] {
        &self.0[self.0.partition_point(|bucket| bucket.start < start)..]
    }

    /// Their sum.
    pub fn sum_since(&self, start: UnixSeconds) -> CallTally {
        CallTally::sum(self.since(start).iter().map(|bucket| &bucket.tally))
    }

    /// The sum of the others.
    pub fn sum_before(&self, start: UnixSeconds) -> CallTally {
        CallTally::sum(self.0.iter().take_while(|bucket| bucket.start < start).map(|bucket| &bucket.tally))
    }

    pub(crate) fn pack(&self) -> Vec<u8> {
        let mut list = Vec::new();
        self.0.iter().for_each(|bucket| bucket.pack_into(&mut list));
        list
    }
}

/// A bucket in a list of bytes.
#[derive(Clone, Copy)]
struct PackedBucket<'a> {
    start: UnixSeconds,
    first_failure_s: Option<u32>,
    tally: &'a [u8],
}

impl<'a> PackedBucket<'a> {
    const NO_FAILURE: u16 = u16::MAX;

    fn iter(mut list: &'a [u8]) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let start = u32::from_le_bytes(list.split_off(..4)?.try_into().ok()?);
            let failure = u16::from_le_bytes(list.split_off(..2)?.try_into().ok()?);
            let first_failure_s = (failure != Self::NO_FAILURE).then_some(failure.into());
            Some(Self { start, first_failure_s, tally: take_item(&mut list)? })
        })
    }

    fn push_to(self, list: &mut Vec<u8>) {
        list.extend(self.start.to_le_bytes());
        list.extend(self.first_failure_s.and_then(|it| it.try_into().ok()).unwrap_or(Self::NO_FAILURE).to_le_bytes());
        push_item(list, self.tally);
    }

    fn unpack(self) -> TimeBucket {
        TimeBucket { start: self.start, first_failure_s: self.first_failure_s, tally: CallTally::unpack(self.tally) }
    }
}

impl Serialize for Timeline {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(self.pack()))
    }
}

impl<'de> Deserialize<'de> for Timeline {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)?;
        let buckets = Vec::from_iter(PackedBucket::iter(&bytes).take(BUCKETS_MAX).map(PackedBucket::unpack));
        Ok(Self::regroup(&buckets, |start| start))
    }
}

/// A [`Timeline`] that is rarely read. It has the same JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Timeline", into = "Timeline")]
pub(crate) struct PackedTimeline(Box<[u8]>);

impl PackedTimeline {
    pub(crate) fn unpack(&self) -> Timeline {
        Timeline(PackedBucket::iter(&self.0).map(PackedBucket::unpack).collect())
    }

    /// The start of each bucket, and about how many bytes it takes.
    pub(crate) fn iter_sizes(&self) -> impl Iterator<Item = (UnixSeconds, usize)> {
        const HEADER_BYTES: usize = 8;
        PackedBucket::iter(&self.0).map(|bucket| (bucket.start, HEADER_BYTES + bucket.tally.len()))
    }

    /// Keeps the buckets that start in this period.
    pub(crate) fn retain(&mut self, period: &std::ops::RangeInclusive<UnixSeconds>) {
        let mut kept = Vec::with_capacity(self.0.len());
        PackedBucket::iter(&self.0).filter(|it| period.contains(&it.start)).for_each(|it| it.push_to(&mut kept));
        self.0 = kept.into();
    }

    /// As [`Timeline::complete`].
    pub(crate) fn complete(&mut self, other: Timeline) {
        if !other.0.is_empty() {
            let mut all = self.unpack();
            all.complete(other);
            *self = all.into();
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<Timeline> for PackedTimeline {
    fn from(timeline: Timeline) -> Self {
        Self(timeline.pack().into())
    }
}

impl From<PackedTimeline> for Timeline {
    fn from(packed: PackedTimeline) -> Self {
        packed.unpack()
    }
}

/// A timeline in about 30 bytes for each bucket.
#[derive(Debug, Default)]
pub(crate) struct StoredTimeline {
    closed: Vec<u8>,
    open: TimeBucket,
    /// When a call last failed.
    pub(crate) last_failure: UnixSeconds,
}

impl StoredTimeline {
    /// Buckets get longer as they age, but not longer than `step_max_s`.
    pub(crate) fn add(&mut self, now: UnixSeconds, tally: &CallTally, step_max_s: u32) {
        let start = round_down(now, STEPS_S[0]);
        if start > self.open.start {
            let previous = std::mem::replace(&mut self.open, TimeBucket { start, ..TimeBucket::default() });
            if previous.start > 0 {
                if self.closed.capacity() - self.closed.len() < GROWTH_BYTES / 2 {
                    self.closed.reserve_exact(GROWTH_BYTES);
                }
                previous.pack_into(&mut self.closed);
            }
            if round_down(start, STEPS_S[1]) > previous.start {
                self.merge_aged(now, step_max_s);
            }
        }
        let failure = (!tally.failures.is_empty()).then_some(now);
        self.open.tally.add(tally);
        self.open.add_failure_time(failure);
        self.last_failure = failure.unwrap_or(self.last_failure);
    }

    fn merge_aged(&mut self, now: UnixSeconds, step_max_s: u32) {
        let [minutes, longest] = [1, 2].map(|at| round_down(now.saturating_sub(AGES_S[at - 1]), STEPS_S[at]));
        let step = |time| STEPS_S[usize::from(time < minutes) + usize::from(time < longest)].min(step_max_s);
        let start_of = |bucket: &PackedBucket<'_>| round_down(bucket.start, step(bucket.start));
        let mut merged = Vec::with_capacity(self.closed.len());
        let kept = Vec::from_iter(self.iter_closed(window_start(now, RETENTION_S)));
        for group in kept.chunk_by(|a, b| start_of(a) == start_of(b)) {
            let mut sum = TimeBucket { start: start_of(&group[0]), ..TimeBucket::default() };
            if let [unchanged] = group
                && unchanged.start == sum.start
            {
                unchanged.push_to(&mut merged);
                continue;
            }
            for bucket in group {
                sum.tally.add_packed(bucket.tally);
                sum.add_failure_time(bucket.first_failure_s.map(|seconds| bucket.start + seconds));
            }
            sum.pack_into(&mut merged);
        }
        // Its capacity is needed again within a minute.
        self.closed.clone_from(&merged);
    }

    fn iter_closed(&self, start: UnixSeconds) -> impl Iterator<Item = PackedBucket<'_>> {
        PackedBucket::iter(&self.closed).filter(move |bucket| bucket.start >= start)
    }

    /// The buckets that start at this time or later.
    pub(crate) fn read_since(&self, start: UnixSeconds) -> Timeline {
        let open = (self.open.start >= start).then(|| self.open.clone());
        Timeline(self.iter_closed(start).map(PackedBucket::unpack).chain(open).collect())
    }

    /// Adds the buckets that start in this period to a sum.
    pub(crate) fn add_period_to(&self, sum: &mut CallTally, period: &std::ops::Range<UnixSeconds>) {
        self.iter_closed(period.start).take_while(|it| it.start < period.end).for_each(|it| sum.add_packed(it.tally));
        if period.contains(&self.open.start) {
            sum.add(&self.open.tally);
        }
    }

    /// The sum of the buckets that start in this period.
    pub(crate) fn sum_period(&self, period: &std::ops::Range<UnixSeconds>) -> CallTally {
        let mut sum = CallTally::default();
        self.add_period_to(&mut sum, period);
        sum
    }

    /// Whether the newest bucket meets a condition, or the sum of the newest two, and so on back to `start`.
    pub(crate) fn has_recent_sum(&self, start: UnixSeconds, condition: impl Fn(&CallTally) -> bool) -> bool {
        let mut sum = self.open.tally.clone();
        let mut older = Vec::from_iter(self.iter_closed(start));
        while !condition(&sum) {
            let Some(bucket) = older.pop() else { return false };
            sum.add_packed(bucket.tally);
        }
        true
    }

    /// The start of its newest bucket.
    pub(crate) fn last_report(&self) -> UnixSeconds {
        self.open.start
    }
}
