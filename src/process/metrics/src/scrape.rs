//! The answer to one request for metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use metrics::GaugeFn;

use crate::definition::is_public;
use crate::registry::Family;
use crate::series::Series;

/// The recorded metrics, to which the caller adds the current state.
#[derive(Debug)]
pub struct MetricScrape(BTreeMap<&'static str, Family>);

impl MetricScrape {
    pub(crate) fn new(recorded: BTreeMap<&'static str, Family>) -> Self {
        let mut scrape = Self(recorded);
        let process = metrics_process::collector::collect();
        let float = |value: Option<u64>| value.map(|value| value as f64);
        for (name, value) in [
            ("process_cpu_seconds_total", process.cpu_seconds_total),
            ("process_resident_memory_bytes", float(process.resident_memory_bytes)),
            ("process_virtual_memory_bytes", float(process.virtual_memory_bytes)),
            ("process_open_fds", float(process.open_fds)),
            ("process_max_fds", float(process.max_fds)),
            ("process_threads", float(process.threads)),
            ("process_start_time_seconds", float(process.start_time_seconds)),
        ] {
            if let Some(value) = value {
                scrape.sample(name, &[], value);
            }
        }
        scrape
    }

    /// Adds a sample to this scrape only. `labels` are the values of the labels, in the order of the catalog.
    pub fn sample(&mut self, name: &str, labels: &[&str], value: f64) {
        match self.0.get_mut(name).filter(|family| family.definition.labels.len() == labels.len()) {
            Some(family) => family.series(labels.iter().map(|label| (*label).to_owned()).collect()).set(value),
            None => self.sample("metrics_undeclared", &[name], 1.0),
        }
    }

    /// Removes the labels that name resources or addresses, and merges the series that differed only in them. Alerts on
    /// these metrics then still fire.
    pub fn remove_names(&mut self) {
        let with_names = self.0.values_mut().filter(|family| !family.definition.labels.iter().all(is_public));
        for Family { definition, series } in with_names {
            let named = std::mem::take(series);
            let Some(merge) = definition.merge else { continue };
            let mut groups = BTreeMap::<Vec<String>, Vec<_>>::new();
            for (values, part) in named {
                let labels = definition.labels.iter().zip(values);
                let public = labels.map(|(label, value)| if is_public(label) { value } else { String::new() });
                groups.entry(public.collect()).or_default().push(part);
            }
            for (values, parts) in groups {
                series.insert(values, Arc::new(Series::merge(definition.ty, &parts, merge)));
            }
        }
    }

    /// The text format 0.0.4 of Prometheus. All samples get the labels `common`.
    pub fn render(&self, common: &[(&str, &str)]) -> String {
        let mut text = String::new();
        for (&name, Family { definition, series }) in self.0.iter().filter(|(_, family)| !family.series.is_empty()) {
            text.extend(["# HELP ", name, " ", definition.help, "\n# TYPE ", name, " ", definition.ty.name(), "\n"]);
            for (values, series) in series {
                let own = definition.labels.iter().zip(values).map(|((label, _), value)| (*label, value.as_str()));
                let labels: String =
                    common.iter().copied().chain(own).map(|(name, value)| label(name, value)).collect();
                let mut line = |suffix: &str, labels: &str, value: f64| {
                    let labels = labels.strip_suffix(',').map(|labels| format!("{{{labels}}}")).unwrap_or_default();
                    text.extend([name, suffix, &labels, " ", &number(value), "\n"]);
                };
                let mut total = None;
                for (bound, count) in series.cumulative_buckets() {
                    line("_bucket", &format!("{labels}{}", label("le", &number(bound))), count as f64);
                    total = Some(count);
                }
                if let Some(total) = total {
                    line("_sum", &labels, series.value());
                    line("_count", &labels, total as f64);
                } else {
                    line("", &labels, series.value());
                }
            }
        }
        text
    }
}

/// `name="value",`. For Prometheus, an empty label is the same as none.
fn label(name: &str, value: &str) -> String {
    if value.is_empty() {
        return String::new();
    }
    format!("{name}=\"{}\",", value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"))
}

pub(crate) fn number(value: f64) -> String {
    if value == f64::INFINITY { "+Inf".to_owned() } else { value.to_string() }
}
