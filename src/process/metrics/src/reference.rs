//! Generates `docs/reference/metrics.md`. `UPDATE_EXPECT=1` rewrites it.

use crate::HistogramUnit::{Bytes, Items, Milliseconds, Seconds};
use crate::registry::SERIES_MAX;
use crate::scrape::number;
use crate::{CATALOG, MetricDefinition, MetricGroup, MetricSource, MetricType};

fn row(prefix: &str, metric: &MetricDefinition) -> String {
    let ty = match metric.ty {
        MetricType::Histogram(unit) => format!("histogram of {unit:?}").to_lowercase(),
        MetricType::Counter | MetricType::Gauge => metric.ty.name().to_owned(),
    };
    let labels = metric.labels.iter().map(|(name, values)| match values {
        [] => format!("`{name}`"),
        _ => format!("`{name}` ({})", values.join(", ")),
    });
    format!("| `{prefix}{}` | {ty} | {} | {} |\n", metric.name, Vec::from_iter(labels).join(", "), metric.help)
}

fn section(group: &MetricGroup) -> String {
    let programs = group.sources.iter().map(|source| match source {
        MetricSource::ControlPlane => "`kuma-cp`",
        MetricSource::Agent => "`kuma-dp`",
        MetricSource::Injector => "`kuma-injector`",
    });
    let title = group.title;
    let programs = Vec::from_iter(programs).join(", ");
    let prefix = if group.sources == [MetricSource::Agent] { "kuma_dp_" } else { "" };
    let rows: String = group.metrics.iter().map(|metric| row(prefix, metric)).collect();
    format!("## {title}\n\nServed by {programs}.\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n{rows}\n")
}

#[test]
fn the_manual_lists_the_catalog() {
    let sections: String = CATALOG.iter().map(section).collect();
    let buckets = [Seconds, Milliseconds, Bytes, Items].map(|unit| {
        let bounds: Vec<_> = MetricType::Histogram(unit).buckets().iter().copied().map(number).collect();
        format!("| {} | {} |\n", format!("{unit:?}").to_lowercase(), bounds.join(", "))
    });
    let page = format!(
        "# Metrics

<!-- Generated from src/process/metrics/src/catalog by `UPDATE_EXPECT=1 ./test.sh the_manual_lists_the_catalog`. -->

To collect these metrics, see [Monitoring](../operate/monitoring.md).

- `kuma-cp` serves them at `/metrics` on port 5682, to a user who may read all Dataplanes. Each has the label `zone`:
  the name of the zone, or `Global`.
- Port 5680 needs no token, and [leaves out the names of resources](../operate/monitoring.md#metrics-without-a-token).
- `kuma-dp` serves its own with the prefix `kuma_dp_`, beside those of Envoy, on the port of a MeshMetric.
- A metric that Kuma also has keeps Kuma's name and unit. That is why some durations are in milliseconds.
- A counter or histogram keeps {SERIES_MAX} combinations of labels. Further events are counted with all labels set to `other`.

{sections}## Buckets

| unit | upper bounds |
|---|---|
{}",
        buckets.concat()
    );
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/metrics.md")]
        .assert_eq(&page);
}
