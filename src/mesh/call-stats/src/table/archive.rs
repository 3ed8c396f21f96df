//! The totals of the last day, for charts.
//!
//! Each replica archives the sums of its whole zone. So two archives count the same calls, and one can complete the other.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::query::{PortSnapshot, TrafficQuery};
use crate::series::{PASSTHROUGH, ReportedPort, SeriesSubject};
use crate::timeline::{PackedTimeline, RETENTION_S, Timeline, UnixSeconds, round_down, window_start};

/// How long totals are kept.
pub const ARCHIVE_S: u32 = 24 * 3600;
const MINUTE_S: u32 = 60;
const QUARTER_S: u32 = 900;
/// About the size of the name of a series.
const NAME_BYTES: usize = 200;

/// The length of the buckets in a chart of so many seconds.
pub fn chart_step_s(history_s: u32) -> u32 {
    if history_s > RETENTION_S { QUARTER_S } else { MINUTE_S }
}

/// The calls to the ports of a zone. Its JSON is saved in files, so it must stay readable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrafficArchive(BTreeMap<(Arc<ReportedPort>, SeriesSubject), ArchivedSeries>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ArchivedSeries {
    /// A little more than the last hour.
    minutes: PackedTimeline,
    /// The time before.
    quarters: PackedTimeline,
}

impl ArchivedSeries {
    fn iter_sizes(&self) -> impl Iterator<Item = (UnixSeconds, usize)> {
        let name = self.minutes.iter_sizes().last().or_else(|| self.quarters.iter_sizes().last());
        let name = name.map(|(newest, _)| (newest, NAME_BYTES));
        self.minutes.iter_sizes().chain(self.quarters.iter_sizes()).chain(name)
    }

    /// Adds up the minutes before `end`, which is the start of a quarter of an hour.
    fn fold_minutes(&mut self, end: UnixSeconds) {
        if self.minutes.iter_sizes().next().is_some_and(|(oldest, _)| oldest < end) {
            let minutes = self.minutes.unpack();
            let aged = minutes.0.iter().take_while(|bucket| bucket.start < end);
            self.quarters.complete(Timeline::regroup(aged, |start| round_down(start, QUARTER_S)));
            self.minutes.retain(&(end..=UnixSeconds::MAX));
        }
    }
}

impl TrafficArchive {
    /// The totals in an answer of the tables. All outside hosts count as one.
    pub fn from_ports(ports: Vec<PortSnapshot>) -> Self {
        let mut buckets = BTreeMap::<_, Vec<_>>::new();
        for PortSnapshot { mut port, series, .. } in ports {
            if port.service == PASSTHROUGH {
                Arc::make_mut(&mut port).section = "".into();
            }
            for (subject, timeline) in series.into_iter().filter(|(subject, _)| subject.is_total()) {
                buckets.entry((Arc::clone(&port), subject)).or_default().extend(timeline.0);
            }
        }
        let to_series = |buckets: Vec<_>| ArchivedSeries {
            minutes: Timeline::regroup(&buckets, |start| round_down(start, MINUTE_S)).into(),
            quarters: PackedTimeline::default(),
        };
        Self(buckets.into_iter().map(|(key, buckets)| (key, to_series(buckets))).collect())
    }

    /// Adds what only the other archive knows.
    pub fn complete(&mut self, other: Self) {
        for (key, series) in other.0 {
            let own = self.0.entry(key).or_default();
            own.minutes.complete(series.minutes.unpack());
            own.quarters.complete(series.quarters.unpack());
        }
    }

    /// Removes what is older than a day, and then the oldest calls until it fits. Returns about how many bytes it has now.
    pub fn expire(&mut self, now: UnixSeconds, bytes_max: usize) -> usize {
        let mut sizes = BTreeMap::<_, usize>::new();
        for series in self.0.values_mut() {
            series.fold_minutes(round_down(window_start(now, RETENTION_S), QUARTER_S));
            series.iter_sizes().for_each(|(start, bytes)| *sizes.entry(start).or_default() += bytes);
        }
        // Later buckets are from a clock that was wrong.
        let newest = now.saturating_add(MINUTE_S);
        let mut oldest = UnixSeconds::MAX;
        let mut total = 0;
        for (start, bytes) in sizes.range(round_down(now.saturating_sub(ARCHIVE_S), QUARTER_S)..=newest).rev() {
            if total + bytes > bytes_max {
                break;
            }
            total += bytes;
            oldest = *start;
        }
        self.0.retain(|_, ArchivedSeries { minutes, quarters }| {
            minutes.retain(&(oldest..=newest));
            quarters.retain(&(oldest..=newest));
            !(minutes.is_empty() && quarters.is_empty())
        });
        total
    }

    /// The answer to a query for a history, from this archive and from the `recent` answer of the tables.
    pub fn read(&self, now: UnixSeconds, query: &TrafficQuery, recent: Vec<PortSnapshot>) -> Vec<PortSnapshot> {
        let skew_s = i64::from(query.now) - i64::from(now);
        let shift = |packed: &PackedTimeline| {
            let to_query_time = |start| i64::from(start) + skew_s - skew_s % i64::from(MINUTE_S);
            let mut timeline = packed.unpack();
            timeline.0.iter_mut().for_each(|it| it.start = to_query_time(it.start).try_into().unwrap_or_default());
            timeline
        };
        let mut all = Self::from_ports(recent);
        for (key, series) in
            self.0.iter().filter(|((it, _), _)| query.has_mesh(&it.mesh) && query.has_service(&it.service))
        {
            let own = all.0.entry(key.clone()).or_default();
            own.minutes.complete(shift(&series.minutes));
            own.quarters.complete(shift(&series.quarters));
        }
        let step_s = chart_step_s(query.history_s);
        let start = round_down(query.now.saturating_sub(query.history_s), step_s);
        let to_steps =
            |packed: &PackedTimeline| Timeline::regroup(packed.unpack().since(start), |it| round_down(it, step_s));
        let mut ports = BTreeMap::new();
        for ((port, subject), series) in all.0 {
            let mut timeline = to_steps(&series.minutes);
            if step_s == QUARTER_S {
                timeline.complete(to_steps(&series.quarters));
            }
            if !timeline.0.is_empty() {
                ports
                    .entry(Arc::clone(&port))
                    .or_insert_with(|| PortSnapshot::new(port))
                    .series
                    .push((subject, timeline));
            }
        }
        ports.into_values().collect()
    }
}

impl Serialize for TrafficArchive {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.0)
    }
}

impl<'de> Deserialize<'de> for TrafficArchive {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Vec::deserialize(deserializer)?.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CallTally, SeriesFilter, TimeBucket};

    const START: u32 = 1_800_000_000;

    /// An answer with so many requests in each of these minutes after the start.
    fn answer(minutes: std::ops::Range<u32>, requests: u64) -> Vec<PortSnapshot> {
        let tally = CallTally { requests, ..CallTally::default() };
        let buckets =
            minutes.map(|it| TimeBucket { start: START + 60 * it, first_failure_s: None, tally: tally.clone() });
        let port = Arc::new(ReportedPort { service: "orders".to_owned(), section: "80".into(), mesh: "m".into() });
        vec![PortSnapshot {
            series: vec![(SeriesSubject::Sent, Timeline(buckets.collect()))],
            ..PortSnapshot::new(port)
        }]
    }

    /// As a replica does it: each minute with the last ten.
    fn record(minutes: u32, bytes_max: usize) -> TrafficArchive {
        let mut archive = TrafficArchive::default();
        for end in 1..=minutes {
            archive.complete(TrafficArchive::from_ports(answer(end.saturating_sub(10)..end, 2)));
            assert!(archive.expire(START + 60 * end, bytes_max) <= bytes_max);
        }
        archive
    }

    fn chart(archive: &TrafficArchive, minute: u32, history_s: u32, recent: Vec<PortSnapshot>) -> Vec<u64> {
        let now = START + 60 * minute;
        let ports =
            archive.read(now, &TrafficQuery { history_s, ..TrafficQuery::new(SeriesFilter::History, now) }, recent);
        ports.iter().flat_map(|port| &port.series).flat_map(|(_, it)| &it.0).map(|it| it.tally.requests).collect()
    }

    #[test]
    fn each_call_of_a_day_counts_once() {
        let mut archive = record(1800, usize::MAX);
        // Another replica has the same calls, and has not added up the same minutes yet.
        archive.complete(record(1770, usize::MAX));
        assert_eq!(chart(&archive, 1800, ARCHIVE_S, answer(1740..1800, 2)), [30; 96]);
        assert_eq!(chart(&archive, 1800, RETENTION_S, answer(1740..1800, 2)), [2; 60]);
    }

    #[test]
    fn after_a_restart_the_chart_has_the_calls_before_and_after_it() {
        let saved = serde_json::from_str(&serde_json::to_string(&record(3, usize::MAX)).unwrap()).unwrap();
        assert_eq!(chart(&saved, 5, RETENTION_S, answer(2..5, 1)), [2, 2, 2, 1, 1]);
    }

    #[test]
    fn a_full_archive_loses_its_oldest_calls() {
        let archive = record(1440, 1200);
        assert_eq!(chart(&archive, 1440, RETENTION_S, Vec::new()), [2; 60]);
        assert!((5..96).contains(&chart(&archive, 1440, ARCHIVE_S, Vec::new()).len()));
    }

    #[test]
    fn a_file_of_format_1_opens() {
        let file = r#"[[[{"service":"orders","section":"80","mesh":"m"},"sent"],{"minutes":"5O1Ja///AgAH","quarters":"ANJJa///AgAE"}]]"#;
        let archive: TrafficArchive = serde_json::from_str(file).unwrap();
        assert_eq!(chart(&archive, 120, ARCHIVE_S, Vec::new()), [4, 7]);
    }
}
