//! Metrics as messages of OpenTelemetry, sent at an interval.

use std::collections::BTreeMap;
use std::time::Duration;

use model::version::VERSION;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value};
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::summary_data_point::ValueAtQuantile;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, ResourceMetrics,
    ScopeMetrics, Sum, Summary, SummaryDataPoint, number_data_point,
};
use opentelemetry_proto::tonic::resource::v1::Resource;
use prost::Message;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use super::channel::{Channel, RETRY_TIME};
use super::config::Signal;
use crate::metrics::{Family, FamilyKind, Labels, Sample, Scraper};

/// Values count from the start of the process.
const CUMULATIVE: i32 = AggregationTemporality::Cumulative as i32;
/// Collectors take 4 MiB by default.
const REQUEST_BYTES: usize = 3 << 20;
/// A larger metric is sent in parts.
const METRIC_BYTES: usize = 1 << 20;
/// The label with the upper bound of a bucket.
const BOUND: &str = "le";
const QUANTILE: &str = "quantile";

/// The times of the points in an export, in nanoseconds since 1970.
#[derive(Clone, Copy)]
pub(super) struct ExportTimes {
    /// The first export. When an application began to count is not known.
    pub(super) start: u64,
    /// For samples without a time of their own.
    pub(super) now: u64,
}

/// Sends metrics at an interval until `stop`. It sends them once more if `exit` is the cause, but not to a replaced collector.
pub(super) async fn export(
    scraper: &Scraper,
    channel: &Channel,
    interval: Duration,
    stop: &CancellationToken,
    exit: &CancellationToken,
) {
    let mut ticks = tokio::time::interval(interval.max(Duration::from_secs(1)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;
    let mut start = None;
    let mut is_last = false;
    while !is_last {
        is_last = stop.run_until_cancelled(ticks.tick()).await.is_none();
        if is_last && !exit.is_cancelled() {
            return;
        }
        let families = scraper.families().await;
        let now = u64::try_from(clock::now().as_nanosecond()).unwrap_or_default();
        let requests = build_requests(families, ExportTimes { start: *start.get_or_insert(now), now });
        // A collector that is down would otherwise take the time of all retries for each request.
        let mut outage = None;
        for request in requests {
            match &outage {
                Some(failure) => channel.report_loss(Signal::Metrics, failure),
                None => {
                    // The next export has the same counters.
                    let retry_time = interval.min(RETRY_TIME);
                    let delivered = channel.deliver(Signal::Metrics, request.encode_to_vec().into(), retry_time).await;
                    outage = delivered.err().filter(|failure| failure.retry_after.is_some());
                }
            }
        }
    }
}

/// The families as requests that a collector takes.
pub(super) fn build_requests(families: Vec<Family>, times: ExportTimes) -> Vec<ExportMetricsServiceRequest> {
    let metrics = families.into_iter().flat_map(|family| build_metrics(&family, times));
    let build_request = |metrics| {
        let scope = InstrumentationScope { name: "kuma".to_owned(), version: VERSION.to_owned(), ..Default::default() };
        let scope_metrics = vec![ScopeMetrics { scope: Some(scope), metrics, ..Default::default() }];
        let resource = Resource { attributes: vec![attribute("service.name", "kuma-dp")], ..Default::default() };
        let resource_metrics = vec![ResourceMetrics { resource: Some(resource), scope_metrics, ..Default::default() }];
        ExportMetricsServiceRequest { resource_metrics }
    };
    split_by_size(metrics, REQUEST_BYTES).into_iter().map(build_request).collect()
}

/// Lists of at most so many bytes, unless a single item has more.
fn split_by_size<T: Message>(items: impl Iterator<Item = T>, bytes_max: usize) -> Vec<Vec<T>> {
    const KEY_AND_LENGTH_BYTES: usize = 5;
    let mut lists: Vec<Vec<T>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        let own = item.encoded_len() + KEY_AND_LENGTH_BYTES;
        bytes += own;
        match lists.last_mut().filter(|_| bytes <= bytes_max) {
            Some(list) => list.push(item),
            None => {
                lists.push(vec![item]);
                bytes = own;
            }
        }
    }
    lists
}

/// A metric without a type is a gauge, as in the Prometheus receiver of the collector.
fn build_metrics(Family { name, help, kind, samples }: &Family, times: ExportTimes) -> Vec<Metric> {
    let build = |name: &str, data| Metric {
        name: name.to_owned(),
        description: help.clone().unwrap_or_default(),
        data: Some(data),
        ..Default::default()
    };
    let list_numbers = |samples: &[Sample]| split_by_size(samples.iter().map(|it| to_number(it, times)), METRIC_BYTES);
    match kind {
        FamilyKind::Gauge | FamilyKind::Untyped => {
            let parts = samples.chunk_by(|a, b| a.name == b.name);
            let parts = parts.flat_map(|part| list_numbers(part).into_iter().map(|points| (&part[0].name, points)));
            parts.map(|(name, data_points)| build(name, Data::Gauge(Gauge { data_points }))).collect()
        }
        FamilyKind::Counter => {
            let sum = |data_points| Sum { data_points, aggregation_temporality: CUMULATIVE, is_monotonic: true };
            list_numbers(samples).into_iter().map(|points| build(name, Data::Sum(sum(points)))).collect()
        }
        FamilyKind::Histogram => {
            let points = group_distributions(samples, BOUND).map(|it| it.into_histogram(times));
            let histogram = |data_points| Histogram { data_points, aggregation_temporality: CUMULATIVE };
            split_by_size(points, METRIC_BYTES)
                .into_iter()
                .map(|it| build(name, Data::Histogram(histogram(it))))
                .collect()
        }
        FamilyKind::Summary => {
            let points = group_distributions(samples, QUANTILE).map(|it| it.into_summary(times));
            let parts = split_by_size(points, METRIC_BYTES).into_iter();
            parts.map(|data_points| build(name, Data::Summary(Summary { data_points }))).collect()
        }
    }
}

fn to_number(sample: &Sample, times: ExportTimes) -> NumberDataPoint {
    let [start_time_unix_nano, time_unix_nano] = times.find_period(sample.timestamp);
    NumberDataPoint {
        start_time_unix_nano,
        time_unix_nano,
        value: Some(number_data_point::Value::AsDouble(sample.value)),
        attributes: attributes(&sample.labels),
        ..Default::default()
    }
}

impl ExportTimes {
    /// The start and the time of a point. `timestamp` is that of its sample.
    fn find_period(self, timestamp: Option<i64>) -> [u64; 2] {
        let millis = timestamp.and_then(|millis| u64::try_from(millis).ok());
        let time = millis.map_or(self.now, |millis| millis.saturating_mul(1_000_000));
        [self.start.min(time), time]
    }
}

fn attribute(key: &str, value: &str) -> KeyValue {
    let value = AnyValue { value: Some(any_value::Value::StringValue(value.to_owned())) };
    KeyValue { key: key.to_owned(), value: Some(value), ..Default::default() }
}

fn attributes(labels: &[(String, String)]) -> Vec<KeyValue> {
    let mut attributes: Vec<_> = labels.iter().map(|(name, value)| attribute(name, value)).collect();
    attributes.sort_by(|a, b| a.key.cmp(&b.key));
    attributes
}

/// The lines of one histogram or summary.
#[derive(Default)]
struct Distribution {
    labels: Labels,
    timestamp: Option<i64>,
    count: u64,
    sum: Option<f64>,
    /// The bounds or quantiles in ascending order, with their values.
    parts: Vec<(f64, f64)>,
}

/// The lines of a distribution have the same labels, except for the one called `part`.
fn group_distributions(samples: &[Sample], part: &str) -> impl Iterator<Item = Distribution> + use<> {
    let mut all = BTreeMap::<Labels, Distribution>::new();
    for sample in samples {
        let own = all.entry(sample.labels.iter().filter(|(name, _)| name != part).cloned().collect()).or_default();
        own.timestamp = sample.timestamp;
        match sample.label(part) {
            Some(text) => own.parts.extend(text.trim_start_matches('+').parse().ok().map(|at: f64| (at, sample.value))),
            None if sample.name.ends_with("_sum") => own.sum = Some(sample.value),
            None => own.count = sample.value as u64,
        }
    }
    all.into_iter().map(|(labels, mut distribution)| {
        distribution.parts.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        Distribution { labels, ..distribution }
    })
}

impl Distribution {
    fn into_histogram(self, times: ExportTimes) -> HistogramDataPoint {
        let [start_time_unix_nano, time_unix_nano] = times.find_period(self.timestamp);
        let mut below = 0;
        let count_within =
            |(_, up_to): &(f64, f64)| (*up_to as u64).saturating_sub(std::mem::replace(&mut below, *up_to as u64));
        HistogramDataPoint {
            start_time_unix_nano,
            time_unix_nano,
            count: self.count,
            sum: self.sum,
            bucket_counts: self.parts.iter().map(count_within).collect(),
            explicit_bounds: self.parts.iter().map(|(bound, _)| *bound).filter(|bound| bound.is_finite()).collect(),
            attributes: attributes(&self.labels),
            ..Default::default()
        }
    }

    fn into_summary(self, times: ExportTimes) -> SummaryDataPoint {
        let [start_time_unix_nano, time_unix_nano] = times.find_period(self.timestamp);
        SummaryDataPoint {
            start_time_unix_nano,
            time_unix_nano,
            count: self.count,
            sum: self.sum.unwrap_or_default(),
            quantile_values: self
                .parts
                .into_iter()
                .map(|(quantile, value)| ValueAtQuantile { quantile, value })
                .collect(),
            attributes: attributes(&self.labels),
            ..Default::default()
        }
    }
}
