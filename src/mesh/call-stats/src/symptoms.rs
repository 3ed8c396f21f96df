//! Decides whether the calls of a series fail, hang or are slow, and since when.
//!
//! A mesh has thousands of series, so a few of them exceed any percentage by chance. A share counts only if it is well above
//! the threshold for the number of calls. The time that is looked at grows until there are enough calls.

use serde::{Deserialize, Serialize};

use crate::agent::line::PENDING_INTERVAL_S;
use crate::cause::FailureCause;
use crate::measure::{Measure, MeasuredCalls};
use crate::series::{OTHER_ROUTES, SeriesSubject};
use crate::tally::CallTally;
use crate::timeline::{TimeBucket, Timeline, UnixSeconds, window_start};

/// A symptom ends at the latest when no call has had it for this long.
pub const CURRENT_S: u32 = 60;
/// How far back the calls of a quiet series are collected.
pub(crate) const LOOK_BACK_S: u32 = 300;
/// A shorter episode is no symptom, such as the moment in which an instance stops.
const DURATION_MIN_S: u32 = 4;
/// By how many standard deviations a count must differ from what is expected.
const DEVIATIONS: f64 = 3.0;
/// A series is slow if this share of its responses is.
const SLOW_SHARE: f64 = 0.25;
const RARE_SHARE: f64 = 0.1;
const MAJORITY_SHARE: f64 = 0.5;
/// An authorization service may guard a small route of a busy port, and has no background errors.
const AUTHORIZER_SHARE: f64 = 0.0001;
/// The responses from which the usual latency is taken.
const USUAL_RESPONSES_MIN: f64 = 20.0;
/// Streams that are always idle become the majority at night. A symptom needs this many times as many as before.
const STALLED_FACTOR: f64 = 3.0;

/// When calls count as failing or slow.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficThresholds {
    /// Up to this share, failures are background errors.
    pub failure_percent: f64,
    /// Fewer calls are no symptom.
    pub calls_min: u32,
    /// A response is slow if it takes this many times as long as usual, and `slow_min_ms` longer.
    pub slow_factor: f64,
    pub slow_min_ms: f64,
    /// Among how many replicas the calls are divided. With several, a replica finds each symptom that their sum has, and more.
    pub replicas: u32,
}

impl Default for TrafficThresholds {
    fn default() -> Self {
        Self { failure_percent: 5.0, calls_min: 5, slow_factor: 3.0, slow_min_ms: 100.0, replicas: 1 }
    }
}

/// What is wrong with calls, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    /// They fail, mostly for this reason.
    Failing(FailureCause),
    /// They wait for a response.
    Waiting,
    /// Most clients leave before the response, unlike before.
    Cancelled,
    /// Most responses or TCP connections get no further bytes from the server, unlike before.
    Stalled,
    /// Most requests get a client error from the application, unlike before.
    ClientErrors,
    /// Attempts to connect fail, which retries may hide.
    Unreachable,
    Slow,
    /// Most TCP connections end without a byte from the server, unlike before.
    Unanswered,
    /// A workload made calls steadily until a change, and none since.
    Stopped,
}

/// A symptom that goes on.
#[derive(Clone, Debug, PartialEq)]
pub struct Episode {
    pub symptom: Symptom,
    pub since: UnixSeconds,
    /// Its calls of the last minute, or of a longer time if there are few.
    pub recent: CallTally,
    /// The calls of the last hour before it.
    pub before: CallTally,
    /// The length of that time.
    pub before_s: u32,
    /// For [`Symptom::Slow`], the usual 90th percentile.
    pub usual_ms: Option<f64>,
}

impl Episode {
    /// Counts the calls that have its symptom.
    pub fn count(&self, tally: &CallTally) -> MeasuredCalls {
        let measure = match self.symptom {
            Symptom::Failing(cause) => Measure::FailedByDenial(cause.is_denial()),
            Symptom::Waiting => Measure::Waiting,
            Symptom::Cancelled => Measure::Cancelled,
            Symptom::Stalled => Measure::Stalled,
            Symptom::ClientErrors => Measure::ClientError,
            Symptom::Unreachable => Measure::Unreachable,
            Symptom::Slow => Measure::Slow(self.usual_ms.unwrap_or_default()),
            Symptom::Unanswered => Measure::Unanswered,
            Symptom::Stopped => return MeasuredCalls::default(),
        };
        measure.count(tally)
    }

    /// A short timeline that stands for the calls before the episode and for its start. With it, the episode is recognized when
    /// those calls are no longer in the table.
    pub fn to_baseline(&self) -> Timeline {
        let before = TimeBucket {
            start: self.since.saturating_sub(self.before_s.max(1)),
            first_failure_s: None,
            tally: self.before.clone(),
        };
        Timeline(vec![before, TimeBucket { start: self.since, first_failure_s: None, tally: self.recent.clone() }])
    }
}

impl MeasuredCalls {
    /// The sums of the newest bucket, of the newest two, and so on.
    fn accumulate(buckets: &[TimeBucket], count: impl Fn(&CallTally) -> Self) -> impl Iterator<Item = Self> {
        buckets.iter().rev().scan(Self::default(), move |sum, bucket| {
            let Self { bad, all } = count(&bucket.tally);
            *sum = Self { bad: sum.bad + bad, all: sum.all + all.max(bad) };
            Some(*sum)
        })
    }

    /// By how many standard deviations the bad calls exceed this share.
    fn deviation(self, share: f64) -> f64 {
        (self.bad - self.all * share) / (self.all * share * (1.0 - share)).sqrt().max(f64::EPSILON)
    }

    fn is_rare(self) -> bool {
        self.bad < self.all * RARE_SHARE
    }
}

impl TrafficThresholds {
    /// The symptoms of the series of one port, each with the index of its series.
    pub fn find_symptoms(&self, series: &[(&SeriesSubject, &Timeline)], now: UnixSeconds) -> Vec<(usize, Episode)> {
        let instances = series.iter().filter(|(subject, _)| matches!(subject, SeriesSubject::Instance(_)));
        let current = Vec::from_iter(instances.map(|(_, timeline)| timeline.sum_since(window_start(now, CURRENT_S))));
        let typical = self.find_typical(current.iter().cloned());
        let accepting = self.find_accepting(&current);
        let mut found = Vec::new();
        for (index, (subject, timeline)) in series.iter().enumerate() {
            let judge = Judge { thresholds: self, timeline, now };
            let episodes = match subject {
                SeriesSubject::Route(route) if **route == *OTHER_ROUTES => continue,
                SeriesSubject::Route(_) => judge.judge_route(),
                SeriesSubject::Instance(_) => judge.judge_series(typical.as_ref(), accepting.as_ref()),
                _ => judge.judge_series(None, None),
            };
            let of_authorizer = self.find_failing_authorizer(subject, timeline, now);
            found.extend(episodes.into_iter().chain(of_authorizer).map(|episode| (index, episode)));
        }
        found
    }

    /// Failures of an authorization service among all calls that a port has received, even if other failures are more frequent.
    pub fn find_failing_authorizer(
        &self,
        subject: &SeriesSubject,
        timeline: &Timeline,
        now: UnixSeconds,
    ) -> Option<Episode> {
        let judge = (*subject == SeriesSubject::Received).then_some(Judge { thresholds: self, timeline, now })?;
        let count =
            |tally: &CallTally| MeasuredCalls { bad: tally.failed(FailureCause::is_of_authorizer), all: tally.calls() };
        let start = judge.find_evidence(AUTHORIZER_SHARE, count)?;
        let cause = timeline.sum_since(start).main_cause(FailureCause::is_of_authorizer)?;
        let mut episode = judge.describe(Symptom::Failing(cause), start, count)?;
        episode.recent.failures.retain(|it| it.cause.is_of_authorizer());
        Some(episode)
    }

    /// A series has a symptom only if this holds for the sum of its newest buckets, for some time within [`LOOK_BACK_S`].
    pub(crate) fn may_have_symptom(&self, sum: &CallTally) -> bool {
        let exceeds = |bad: f64, limit: f64| bad > limit && bad * f64::from(self.replicas) >= f64::from(self.calls_min);
        exceeds(sum.failed(|_| true) + sum.failed_connects as f64, sum.calls() * self.failure_share())
            || exceeds(sum.failed(FailureCause::is_of_authorizer), 0.0)
            || exceeds(sum.waiting as f64, 0.0)
            || exceeds(sum.stalled as f64, sum.activity())
            || exceeds(sum.responses_after(self.slow_min_ms), sum.responses() * SLOW_SHARE)
            || exceeds(sum.unanswered.max(sum.client_errors).max(sum.cancelled) as f64, sum.calls() * MAJORITY_SHARE)
    }

    /// From which latency a response is slow, given the usual 90th percentile.
    pub fn slow_limit_ms(&self, usual_ms: f64) -> f64 {
        (usual_ms * self.slow_factor).max(usual_ms + self.slow_min_ms)
    }

    fn failure_share(&self) -> f64 {
        self.failure_percent / 100.0
    }

    /// The instance in the middle by latency; of two, the faster one.
    fn find_typical(&self, instances: impl Iterator<Item = CallTally>) -> Option<CallTally> {
        let mut busy: Vec<_> = instances.filter(|tally| tally.responses() >= f64::from(self.calls_min)).collect();
        if busy.len() == 1 && self.replicas > 1 {
            // The others may report to another replica, and be fast.
            return Some(CallTally { latencies: vec![1], ..CallTally::default() });
        }
        busy.sort_by_cached_key(|tally| tally.latency_ms(0.5).map(|millis| millis as u64));
        Some(busy.swap_remove(busy.len().checked_sub(1)? / 2))
    }

    /// An instance whose requests rarely get a client error.
    fn find_accepting(&self, instances: &[CallTally]) -> Option<CallTally> {
        let is_accepting =
            |it: &&CallTally| it.calls() >= USUAL_RESPONSES_MIN && Measure::ClientError.count(it).is_rare();
        // Such an instance may report to another replica.
        let assumed = (self.replicas > 1).then(|| CallTally { requests: 1, ..CallTally::default() });
        instances.iter().find(is_accepting).cloned().or(assumed)
    }
}

struct Judge<'a> {
    thresholds: &'a TrafficThresholds,
    timeline: &'a Timeline,
    now: UnixSeconds,
}

impl Judge<'_> {
    /// An instance is also compared with a `typical` one for its latency, and with an `accepting` one for its client errors.
    fn judge_series(&self, typical: Option<&CallTally>, accepting: Option<&CallTally>) -> Vec<Episode> {
        let share = self.thresholds.failure_share();
        let intervals = self.group_by_interval();
        let sampled = Judge { timeline: &intervals, ..*self };
        let episodes = [
            self.find_failing(false, share),
            self.find_failing(true, share),
            self.find_waiting(),
            self.find_jump(Symptom::Cancelled, Measure::Cancelled),
            sampled.find_stalled(),
            self.find_client_errors(accepting),
            self.find(Symptom::Unreachable, Measure::Unreachable, share),
            typical.and_then(|usual| self.find_slow(usual)).or_else(|| self.find_slow(&self.sum_oldest()?)),
            sampled.find_jump(Symptom::Unanswered, Measure::Unanswered),
        ];
        episodes.into_iter().flatten().collect()
    }

    /// Open connections are sampled once in an interval. A bucket between two samples would look like a recovery, so this joins
    /// the buckets of each interval, and leaves out the current one until it has a stalled or unanswered call.
    fn group_by_interval(&self) -> Timeline {
        let has_sample = |bucket: &TimeBucket| bucket.tally.stalled > 0 || bucket.tally.unanswered > 0;
        if !self.timeline.0.iter().any(has_sample) {
            return Timeline::default();
        }
        let mut grouped = Timeline::regroup(&self.timeline.0, |start| start - start % PENDING_INTERVAL_S);
        grouped.0.pop_if(|last| self.now < last.start + PENDING_INTERVAL_S && !has_sample(last));
        grouped
    }

    /// The background errors of a port may all belong to one route, so a route counts only if most of its requests fail.
    fn judge_route(&self) -> Vec<Episode> {
        Vec::from_iter(self.find_failing(false, MAJORITY_SHARE).or_else(|| self.find_client_errors(None)))
    }

    fn find(&self, symptom: Symptom, measure: Measure, share: f64) -> Option<Episode> {
        let count = |tally: &CallTally| measure.count(tally);
        self.describe(symptom, self.find_evidence(share, count)?, count)
    }

    fn find_failing(&self, of_denials: bool, share: f64) -> Option<Episode> {
        let count_all = |tally: &CallTally| Measure::FailedByDenial(of_denials).count(tally);
        let start = self.find_evidence(share, count_all)?;
        let cause = self.timeline.sum_since(start).main_cause(|cause| cause.is_denial() == of_denials)?;
        // One cause may have followed another.
        let of_cause = self.describe(Symptom::Failing(cause), start, |tally| Measure::FailedWith(cause).count(tally));
        of_cause.or_else(|| self.describe(Symptom::Failing(cause), start, count_all))
    }

    fn find_waiting(&self) -> Option<Episode> {
        let mut episode = self.find(Symptom::Waiting, Measure::Waiting, self.thresholds.failure_share())?;
        episode.since = episode.since.saturating_sub(PENDING_INTERVAL_S);
        // Long polls wait too, but get their response in the end.
        let late = self.timeline.sum_since(window_start(self.now, LOOK_BACK_S));
        (late.responses_after(f64::from(PENDING_INTERVAL_S) * 1e3) * 100.0 < late.waiting as f64).then_some(episode)
    }

    fn find_stalled(&self) -> Option<Episode> {
        let mut episode = self.find_jump(Symptom::Stalled, Measure::Stalled)?;
        let recent_s = self.now.saturating_sub(episode.since).clamp(PENDING_INTERVAL_S, CURRENT_S);
        let recent_rate = episode.recent.stalled as f64 / f64::from(recent_s);
        let earlier_rate = episode.before.stalled as f64 / f64::from(episode.before_s.max(1));
        episode.since = episode.since.saturating_sub(PENDING_INTERVAL_S);
        (recent_rate > STALLED_FACTOR * earlier_rate).then_some(episode)
    }

    /// A new instance has no past, so the calls of an `accepting` one take its place.
    fn find_client_errors(&self, accepting: Option<&CallTally>) -> Option<Episode> {
        let mut episode = self.find(Symptom::ClientErrors, Measure::ClientError, MAJORITY_SHARE)?;
        if let Some(other) = accepting.filter(|_| episode.before.calls() < USUAL_RESPONSES_MIN) {
            episode.before = other.clone();
            episode.before_s = CURRENT_S;
        }
        Measure::ClientError.count(&episode.before).is_rare().then_some(episode)
    }

    fn find_slow(&self, usual: &CallTally) -> Option<Episode> {
        let high = usual.latency_ms(0.9)?;
        let episode = self.find(Symptom::Slow, Measure::Slow(self.thresholds.slow_limit_ms(high)), SLOW_SHARE)?;
        Some(Episode { usual_ms: Some(high), ..episode })
    }

    /// Finds calls that are normal for some applications, if they were rare and are now the majority.
    fn find_jump(&self, symptom: Symptom, measure: Measure) -> Option<Episode> {
        self.find(symptom, measure, MAJORITY_SHARE).filter(|episode| measure.count(&episode.before).is_rare())
    }

    fn sum_oldest(&self) -> Option<CallTally> {
        let mut sum = CallTally::default();
        self.timeline.0.iter().find(|bucket| {
            sum.add(&bucket.tally);
            sum.responses() * f64::from(self.thresholds.replicas) >= USUAL_RESPONSES_MIN
        })?;
        Some(sum)
    }

    /// The start of the shortest time up to now in which the bad calls exceed `share`; `None` if they have stopped since.
    fn find_evidence(&self, share: f64, count: impl Fn(&CallTally) -> MeasuredCalls) -> Option<UnixSeconds> {
        self.timeline.since(window_start(self.now, CURRENT_S)).iter().find(|bucket| count(&bucket.tally).bad > 0.0)?;
        let buckets = self.timeline.since(window_start(self.now, LOOK_BACK_S));
        let sums = Vec::from_iter(MeasuredCalls::accumulate(buckets, count));
        let parts = f64::from(self.thresholds.replicas);
        let index = sums.iter().position(|sum| {
            sum.bad * parts >= f64::from(self.thresholds.calls_min) && sum.deviation(share) * parts.sqrt() > DEVIATIONS
        })?;
        let has_stopped = sums[..index].iter().any(|newer| {
            let earlier_share = (sums[index].bad - newer.bad) / (sums[index].all - newer.all);
            newer.bad <= newer.all * share && newer.deviation(earlier_share) < -DEVIATIONS
        });
        (!has_stopped).then_some(buckets[buckets.len() - 1 - index].start)
    }

    /// The episode began where the share of bad calls rose to half of what it is since `evidence_start`.
    fn describe(
        &self,
        symptom: Symptom,
        evidence_start: UnixSeconds,
        count: impl Fn(&CallTally) -> MeasuredCalls,
    ) -> Option<Episode> {
        let evidence = MeasuredCalls::accumulate(self.timeline.since(evidence_start), &count).last()?;
        let half = evidence.bad / evidence.all / 2.0;
        let mut first = None;
        let mut best = 0.0;
        for (sum, bucket) in MeasuredCalls::accumulate(&self.timeline.0, &count).zip(self.timeline.0.iter().rev()) {
            let excess = sum.bad - sum.all * half;
            if excess > best {
                (first, best) = (Some(bucket), excess);
            } else if best - excess > f64::from(self.thresholds.calls_min) {
                // Calls worked here, so earlier failures are another episode.
                break;
            }
        }
        let start = first?.start;
        // It may have begun at the end of the previous bucket.
        let previous =
            self.timeline.0.iter().rfind(|bucket| bucket.start < start).filter(|it| count(&it.tally).bad > 0.0);
        let first = previous.filter(|it| start - it.start <= CURRENT_S).or(first)?;
        let since = first.first_failure().filter(|_| matches!(symptom, Symptom::Failing(_))).unwrap_or(start);
        (self.now.saturating_sub(since) >= DURATION_MIN_S || symptom == Symptom::Waiting).then(|| Episode {
            symptom,
            since,
            recent: self.timeline.sum_since(start.max(window_start(self.now, CURRENT_S).min(evidence_start))),
            before: self.timeline.sum_before(first.start),
            before_s: self.timeline.0.first().map_or(0, |oldest| first.start - oldest.start),
            usual_ms: None,
        })
    }
}

pub(crate) mod stops;
#[cfg(test)]
mod tests;
