//! Keeps what the macros of the crate `metrics` record.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use metrics::{Counter, Gauge, GaugeFn, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

use crate::series::Series;
use crate::{CATALOG, MetricDefinition, MetricScrape, MetricSource};

/// Series of one metric. Labels name proxies, namespaces and zones that come and go, and a series stays until the process
/// ends. Further events count in one series whose labels are all `other`.
pub(crate) const SERIES_MAX: usize = 1000;

/// The metrics of one process. Clones share them.
#[derive(Clone, Debug)]
pub struct MetricRegistry(Arc<BTreeMap<&'static str, Mutex<Family>>>);

/// The process has a registry already.
#[derive(Debug, thiserror::Error)]
#[error("metrics were started twice")]
pub struct RegistryInstalled;

/// A metric, and its series by the values of their labels.
#[derive(Clone, Debug)]
pub(crate) struct Family {
    pub(crate) definition: &'static MetricDefinition,
    pub(crate) series: BTreeMap<Vec<String>, Arc<Series>>,
}

impl MetricRegistry {
    /// A registry for the metrics of a program, which the macros do not use yet.
    pub fn new(source: MetricSource) -> Self {
        let groups = CATALOG.iter().filter(|group| group.sources.contains(&source));
        let families = groups.flat_map(|group| group.metrics).map(|definition| {
            let mut family = Family { definition, series: BTreeMap::new() };
            for values in definition.initial_series() {
                family.series(values);
            }
            (definition.name, Mutex::new(family))
        });
        Self(Arc::new(families.collect()))
    }

    /// Creates the registry of this process. Earlier events are not counted.
    ///
    /// # Errors
    /// If it has one already.
    pub fn install(source: MetricSource) -> Result<Self, RegistryInstalled> {
        let registry = Self::new(source);
        metrics::set_global_recorder(registry.clone()).map_err(|_| RegistryInstalled)?;
        Ok(registry)
    }

    /// What was recorded, and the resources that the process uses now. Reads `/proc`.
    pub fn scrape(&self) -> MetricScrape {
        MetricScrape::new(self.0.iter().map(|(name, family)| (*name, lock(family).clone())).collect())
    }

    /// Removes the series whose value for this label no longer exists.
    pub fn forget_deleted(&self, label: &str, exists: impl Fn(&str) -> bool) {
        for mut family in self.0.values().map(lock) {
            if let Some(index) = family.definition.labels.iter().position(|(name, _)| *name == label) {
                family.series.retain(|values, _| exists(&values[index]));
            }
        }
    }

    /// `None` if the catalog has no metric with this name, type and labels.
    fn series(&self, key: &Key, ty: &str) -> Option<Arc<Series>> {
        let series = self.0.get(key.name()).and_then(|family| lock(family).bounded_series(key, ty));
        if series.is_none() {
            lock(self.0.get("metrics_undeclared")?).series(vec![key.name().to_owned()]).set(1.0);
        }
        series
    }
}

impl Family {
    pub(crate) fn series(&mut self, values: Vec<String>) -> &Arc<Series> {
        self.series.entry(values).or_insert_with(|| Arc::new(Series::new(self.definition.ty)))
    }

    fn bounded_series(&mut self, key: &Key, ty: &str) -> Option<Arc<Series>> {
        let labels = self.definition.labels;
        let mut values = vec![String::new(); labels.len()];
        for label in key.labels() {
            values[labels.iter().position(|(name, _)| *name == label.key())?].push_str(label.value());
        }
        if self.series.len() >= SERIES_MAX && !self.series.contains_key(&values) {
            values.fill("other".to_owned());
        }
        (self.definition.ty.name() == ty).then(|| Arc::clone(self.series(values)))
    }
}

impl Recorder for MetricRegistry {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        self.series(key, "counter").map_or_else(Counter::noop, Counter::from_arc)
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        self.series(key, "gauge").map_or_else(Gauge::noop, Gauge::from_arc)
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        self.series(key, "histogram").map_or_else(Histogram::noop, Histogram::from_arc)
    }
}

fn lock(family: &Mutex<Family>) -> MutexGuard<'_, Family> {
    family.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use metrics::{counter, gauge, histogram};

    use super::*;

    fn check(record: impl FnOnce(), lines: &[&str]) -> String {
        let registry = MetricRegistry::new(MetricSource::ControlPlane);
        metrics::with_local_recorder(&registry, record);
        let text = registry.scrape().render(&[]);
        for line in lines {
            assert!(text.lines().any(|found| found == *line), "{line}\n{text}");
        }
        text
    }

    #[test]
    fn counters_of_alerts_start_at_zero() {
        check(|| (), &[r#"actor_panics_total{actor="mesh"} 0"#, "quota_refusals_total 0"]);
    }

    #[test]
    fn a_histogram_has_the_buckets_of_its_unit() {
        let record = || {
            for bytes in [1024.0, 5000.0, 1e9] {
                histogram!("api_server_http_response_size_bytes").record(bytes);
            }
        };
        let lines = [
            "# TYPE api_server_http_response_size_bytes histogram",
            r#"api_server_http_response_size_bytes_bucket{le="256"} 0"#,
            r#"api_server_http_response_size_bytes_bucket{le="1024"} 1"#,
            r#"api_server_http_response_size_bytes_bucket{le="16384"} 2"#,
            r#"api_server_http_response_size_bytes_bucket{le="+Inf"} 3"#,
            "api_server_http_response_size_bytes_sum 1000006024",
            "api_server_http_response_size_bytes_count 3",
        ];
        check(record, &lines);
    }

    #[test]
    fn events_beyond_the_last_series_are_counted_together() {
        let record = || {
            for source in (0..SERIES_MAX + 7).chain([0]) {
                counter!("messages_throttled_total", "source" => source.to_string()).increment(1);
            }
        };
        check(record, &[r#"messages_throttled_total{source="0"} 2"#, r#"messages_throttled_total{source="other"} 7"#]);
    }

    #[test]
    fn the_series_of_a_deleted_mesh_are_forgotten() {
        let registry = MetricRegistry::new(MetricSource::ControlPlane);
        let record =
            |mesh: &'static str| counter!("xds_dataplane_config_regenerated_total", "mesh" => mesh).increment(1);
        metrics::with_local_recorder(&registry, || ["kept", "deleted"].map(record));
        registry.forget_deleted("mesh", |mesh| mesh == "kept");
        let text = registry.scrape().render(&[]);
        assert!(text.contains(r#"mesh="kept""#) && !text.contains(r#"mesh="deleted""#), "{text}");
    }

    #[test]
    fn another_name_type_or_label_is_reported() {
        let record = || {
            counter!("things").increment(1);
            counter!("leader").increment(1);
            gauge!("xds_streams_active", "proxy" => "web").set(1.0);
        };
        let text = check(record, &[r#"metrics_undeclared{name="things"} 1"#, "xds_streams_active 0"]);
        assert_eq!(text.matches("metrics_undeclared{").count(), 3);
    }

    #[test]
    fn series_are_merged_when_their_names_are_removed() {
        let registry = MetricRegistry::new(MetricSource::ControlPlane);
        let record = |name: &'static str| {
            counter!("messages_throttled_total", "source" => name).increment(2);
            histogram!("kds_delta_generation", "zone_name" => name).record(1.0);
        };
        metrics::with_local_recorder(&registry, || ["hidden-a", "hidden-b"].map(record));
        let mut scrape = registry.scrape();
        for (name, value) in [("hidden-a", 3.0), ("hidden-b", 5.0)] {
            scrape.sample("findings", &["NoMtls", "error", name, name, name], value);
            scrape.sample("xds_cert_expiration_timestamp_seconds", &[name], value);
            scrape.sample("raft_replica_lag_entries", &[name], value);
            scrape.sample("kds_zone_active_connections", &[name], value);
        }
        scrape.remove_names();
        let text = scrape.render(&[]);
        for line in [
            "messages_throttled_total 4",
            r#"kds_delta_generation_bucket{le="1"} 2"#,
            r#"findings{code="NoMtls",severity="error"} 8"#,
            "xds_cert_expiration_timestamp_seconds 3",
            "raft_replica_lag_entries 5",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}\n{text}");
        }
        assert!(!text.contains("hidden") && !text.contains("kds_zone_active_connections"), "{text}");
        assert!(registry.scrape().render(&[]).contains(r#"messages_throttled_total{source="hidden-a"} 2"#));
    }

    #[test]
    fn state_is_escaped_and_lasts_for_one_scrape() {
        let registry = MetricRegistry::new(MetricSource::ControlPlane);
        let mut scrape = registry.scrape();
        scrape.sample("xds_client_versions", &["a\"\\\n"], 1.0);
        assert!(
            scrape
                .render(&[("zone", "east")])
                .contains(r#"xds_client_versions{zone="east",client_version="a\"\\\n"} 1"#)
        );
        assert!(!registry.scrape().render(&[]).contains("xds_client_versions"));
    }
}
