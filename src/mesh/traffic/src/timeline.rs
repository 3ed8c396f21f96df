//! The tallies of one series over time. Times are seconds since 1970.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::tally::CallTally;

/// How long calls are kept.
pub const RETENTION_S: u32 = 3600;
/// The lengths of buckets, from the newest to the oldest.
pub(crate) const STEPS_S: [u32; 3] = [5, 60, 300];
/// The ages from which buckets have the second and the third length.
const AGES_S: [u32; 2] = [60, 600];
/// No honest timeline has more, even if the clocks of replicas differ.
const BUCKETS_MAX: usize = 2 * (RETENTION_S / STEPS_S[0]) as usize;

/// The start of a window that ends now, moved back to the start of a bucket.
pub fn window_start(now: u32, length_s: u32) -> u32 {
    let start = now.saturating_sub(length_s);
    round_down(start, bucket_length_s(now, start))
}

/// How long a bucket with this start can be.
pub fn bucket_length_s(now: u32, start: u32) -> u32 {
    STEPS_S[AGES_S.iter().filter(|age| now.saturating_sub(start) > **age).count()]
}

fn round_down(time: u32, step: u32) -> u32 {
    time - time % step
}

/// The calls that were reported in some seconds or minutes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TimeBucket {
    #[prost(fixed32, tag = "1")]
    pub start: u32,
    /// The seconds from `start` to the first report with a failure.
    #[prost(uint32, optional, tag = "2")]
    pub first_failure_s: Option<u32>,
    #[prost(message, required, tag = "3")]
    pub tally: CallTally,
}

impl TimeBucket {
    fn add(&mut self, tally: &CallTally, first_failure: Option<u32>) {
        self.tally.add(tally);
        let added = first_failure.map(|time| time.saturating_sub(self.start));
        self.first_failure_s = self.first_failure_s.into_iter().chain(added).min();
    }

    pub(crate) fn first_failure(&self) -> Option<u32> {
        Some(self.start.saturating_add(self.first_failure_s?))
    }
}

/// Buckets with distinct starts, oldest first. In JSON it is one string.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline(pub Vec<TimeBucket>);

impl Timeline {
    /// Adds up the buckets for which `start_of` gives the same time.
    pub fn regroup<'a>(buckets: impl IntoIterator<Item = &'a TimeBucket>, start_of: impl Fn(u32) -> u32) -> Self {
        let mut all = Vec::<TimeBucket>::new();
        for bucket in buckets {
            let start = start_of(bucket.start);
            let index = all.binary_search_by_key(&start, |it| it.start).unwrap_or_else(|index| {
                all.insert(index, TimeBucket { start, ..TimeBucket::default() });
                index
            });
            all[index].add(&bucket.tally, bucket.first_failure());
        }
        Self(all)
    }

    /// The buckets that start at this time or later.
    pub fn since(&self, start: u32) -> &[TimeBucket] {
        &self.0[self.0.partition_point(|bucket| bucket.start < start)..]
    }

    /// Their sum.
    pub fn sum_since(&self, start: u32) -> CallTally {
        CallTally::sum(self.since(start).iter().map(|bucket| &bucket.tally))
    }

    /// The sum of the others.
    pub fn sum_before(&self, start: u32) -> CallTally {
        CallTally::sum(self.0.iter().take_while(|bucket| bucket.start < start).map(|bucket| &bucket.tally))
    }

    fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(Message::encode_length_delimited_to_vec).collect()
    }
}

fn decode(mut bytes: &[u8]) -> impl Iterator<Item = Result<TimeBucket, prost::DecodeError>> {
    std::iter::from_fn(move || (!bytes.is_empty()).then(|| TimeBucket::decode_length_delimited(&mut bytes)))
}

impl Serialize for Timeline {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(self.encode()))
    }
}

impl<'de> Deserialize<'de> for Timeline {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)?;
        let buckets: Result<Vec<_>, _> = decode(&bytes).take(BUCKETS_MAX).collect();
        Ok(Self::regroup(&buckets.map_err(serde::de::Error::custom)?, |start| start))
    }
}

/// A timeline in about 30 bytes for each bucket.
#[derive(Debug, Default)]
pub(crate) struct StoredTimeline {
    closed: Vec<u8>,
    open: TimeBucket,
    /// When a call last failed.
    pub(crate) last_failure: u32,
}

impl StoredTimeline {
    /// Buckets get longer as they age, but not longer than `step_max_s`.
    pub(crate) fn add(&mut self, now: u32, tally: &CallTally, step_max_s: u32) {
        let start = round_down(now, STEPS_S[0]);
        if start > self.open.start {
            if round_down(start, STEPS_S[1]) > self.open.start {
                let [minutes, longest] = [1, 2].map(|at| round_down(now.saturating_sub(AGES_S[at - 1]), STEPS_S[at]));
                let step = |time| STEPS_S[usize::from(time < minutes) + usize::from(time < longest)].min(step_max_s);
                self.closed = Timeline::regroup(&self.read(now).0, |time| round_down(time, step(time))).encode();
                self.closed.shrink_to_fit();
            } else {
                let encoded = self.open.encode_length_delimited_to_vec();
                self.closed.reserve_exact(encoded.len());
                self.closed.extend(encoded);
            }
            self.open.clear();
            self.open.start = start;
        }
        let failure = (!tally.failures.is_empty()).then_some(now);
        self.open.add(tally, failure);
        self.last_failure = failure.unwrap_or(self.last_failure);
    }

    pub(crate) fn read(&self, now: u32) -> Timeline {
        let all = decode(&self.closed).map_while(Result::ok).chain([self.open.clone()]);
        Timeline(all.filter(|bucket| bucket.start > 0 && bucket.start >= window_start(now, RETENTION_S)).collect())
    }

    /// The start of its newest bucket.
    pub(crate) fn last_report(&self) -> u32 {
        self.open.start
    }
}
