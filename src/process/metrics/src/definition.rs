//! What the catalog says about a metric.

/// A program that serves metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricSource {
    /// `kuma-cp`.
    ControlPlane,
    /// `kuma-dp`, which adds the prefix `kuma_dp_`.
    Agent,
    /// `kuma-injector`.
    Injector,
}

/// A section of the catalog.
#[derive(Debug)]
pub struct MetricGroup {
    /// Its heading in the manual.
    pub title: &'static str,
    /// The programs that serve it.
    pub sources: &'static [MetricSource],
    pub metrics: &'static [MetricDefinition],
}

/// The name of a label and its values; no values if they are not known in advance.
type Label = (&'static str, &'static [&'static str]);

/// The values of a label that are not known in advance.
pub(crate) const ANY: &[&str] = &[];

/// The labels with unknown values that never name a resource or an address. Anonymous clients see no others.
const PUBLIC_LABELS: &[&str] = &[
    "cause",
    "client_version",
    "cluster_id",
    "code",
    "controller",
    "credential",
    "grpc_service",
    "handler",
    "instance_id",
    "kind",
    "method",
    "name",
    "product",
    "queue",
    "reason",
    "resource_type",
    "server",
    "setting",
    "type_url",
    "version",
    "webhook",
];

/// Whether anonymous clients may see the values of a label.
pub(crate) fn is_public((name, values): &Label) -> bool {
    !values.is_empty() || PUBLIC_LABELS.contains(name)
}

/// How the series that differ only in names become one, for anonymous clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merge {
    Sum,
    Min,
    Max,
}

/// One metric.
#[derive(Debug)]
pub struct MetricDefinition {
    /// Its name, without the suffixes of a histogram.
    pub name: &'static str,
    /// Its type.
    pub ty: MetricType,
    /// Its labels. One that the code leaves out is empty.
    pub labels: &'static [Label],
    /// One line, for `# HELP` and the manual.
    pub help: &'static str,
    pub(crate) starts_at_zero: bool,
    /// `None` if the metric means nothing without its names.
    pub(crate) merge: Option<Merge>,
}

/// The type of a metric in Prometheus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricType {
    /// It only grows.
    Counter,
    /// A current value.
    Gauge,
    /// A distribution of values with this unit.
    Histogram(HistogramUnit),
}

/// The unit of a histogram, which decides its buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistogramUnit {
    /// A duration.
    Seconds,
    /// A duration. Only for names that Kuma serves in this unit.
    Milliseconds,
    /// A size.
    Bytes,
    /// A number of things.
    Items,
}

pub(crate) const fn counter(name: &'static str, help: &'static str) -> MetricDefinition {
    MetricDefinition {
        name,
        ty: MetricType::Counter,
        labels: &[],
        help,
        starts_at_zero: false,
        merge: Some(Merge::Sum),
    }
}

pub(crate) const fn gauge(name: &'static str, help: &'static str) -> MetricDefinition {
    MetricDefinition { ty: MetricType::Gauge, merge: None, ..counter(name, help) }
}

pub(crate) const fn histogram(name: &'static str, unit: HistogramUnit, help: &'static str) -> MetricDefinition {
    MetricDefinition { ty: MetricType::Histogram(unit), ..counter(name, help) }
}

impl MetricDefinition {
    pub(crate) const fn by(self, labels: &'static [Label]) -> Self {
        Self { labels, ..self }
    }

    /// Serves a gauge that has names to anonymous clients too, without the names.
    pub(crate) const fn merged(self, merge: Merge) -> Self {
        Self { merge: Some(merge), ..self }
    }

    /// Serves it from the start, because `increase()` misses the event that creates a series.
    pub(crate) const fn zeroed(self) -> Self {
        Self { starts_at_zero: true, ..self }
    }

    /// The label values of the series that exist from the start: all combinations of the known values.
    pub(crate) fn initial_series(&self) -> Vec<Vec<String>> {
        let start = Vec::from_iter(self.starts_at_zero.then(Vec::new));
        self.labels.iter().fold(start, |series, (_, values)| {
            let values: &[&str] = if values.is_empty() { &[""] } else { values };
            let pairs = series.iter().flat_map(|known| values.iter().map(move |value| (known, *value)));
            pairs.map(|(known, value)| known.iter().cloned().chain([value.to_owned()]).collect()).collect()
        })
    }
}

impl MetricType {
    /// The word in `# TYPE`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram(_) => "histogram",
        }
    }

    /// The upper bounds of the buckets, in ascending order.
    pub(crate) fn buckets(self) -> &'static [f64] {
        const INF: f64 = f64::INFINITY;
        match self {
            Self::Counter | Self::Gauge => &[],
            Self::Histogram(HistogramUnit::Seconds) => {
                &[0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, INF]
            }
            Self::Histogram(HistogramUnit::Milliseconds) => {
                &[0.05, 0.25, 1.0, 2.5, 5.0, 10.0, 25.0, 50.0, 100.0, 250.0, 500.0, 1e3, 2.5e3, 1e4, 3e4, INF]
            }
            Self::Histogram(HistogramUnit::Bytes) => {
                &[256.0, 1024.0, 4096.0, 16_384.0, 65_536.0, 262_144.0, 1_048_576.0, 4_194_304.0, 16_777_216.0, INF]
            }
            Self::Histogram(HistogramUnit::Items) => {
                &[1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1024.0, 2048.0, 8192.0, INF]
            }
        }
    }
}
