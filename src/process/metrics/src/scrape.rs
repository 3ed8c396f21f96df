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
        self.edit_series(name, labels, |series| series.set(value));
    }

    /// Like [`Self::sample`], but adds to an earlier sample with the same labels.
    pub fn add(&mut self, name: &str, labels: &[&str], value: f64) {
        self.edit_series(name, labels, |series| series.increment(value));
    }

    /// The same for a histogram. Each value comes with the number of its samples.
    pub fn add_samples(&mut self, name: &str, labels: &[&str], samples: impl Iterator<Item = (f64, u64)>) {
        self.edit_series(name, labels, |series| samples.for_each(|(value, count)| series.add_samples(value, count)));
    }

    fn edit_series(&mut self, name: &str, labels: &[&str], edit: impl FnOnce(&Series)) {
        match self.0.get_mut(name).filter(|family| family.definition.labels.len() == labels.len()) {
            Some(family) => edit(family.series(labels.iter().map(|label| (*label).to_owned()).collect())),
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
        let mut labels = String::new();
        for (&name, Family { definition, series }) in self.0.iter().filter(|(_, family)| !family.series.is_empty()) {
            text.extend(["# HELP ", name, " ", definition.help, "\n# TYPE ", name, " ", definition.ty.name(), "\n"]);
            for (values, series) in series {
                let own = definition.labels.iter().zip(values).map(|((label, _), value)| (*label, value.as_str()));
                labels.clear();
                common.iter().copied().chain(own).for_each(|(name, value)| push_label(&mut labels, name, value));
                let without_bound = labels.len();
                let mut total = None;
                for (bound, count) in series.cumulative_buckets() {
                    push_label(&mut labels, "le", &number(bound));
                    push_line(&mut text, [name, "_bucket"], &labels, count as f64);
                    labels.truncate(without_bound);
                    total = Some(count);
                }
                if let Some(total) = total {
                    push_line(&mut text, [name, "_sum"], &labels, series.value());
                    push_line(&mut text, [name, "_count"], &labels, total as f64);
                } else {
                    push_line(&mut text, [name, ""], &labels, series.value());
                }
            }
        }
        text
    }
}

/// Appends `name="value",`. For Prometheus, an empty label is the same as none.
fn push_label(labels: &mut String, name: &str, value: &str) {
    if value.contains(['\\', '"', '\n']) {
        labels.extend([name, "=\"", &value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"), "\","]);
    } else if !value.is_empty() {
        labels.extend([name, "=\"", value, "\","]);
    }
}

fn push_line(text: &mut String, name: [&str; 2], labels: &str, value: f64) {
    text.extend(name);
    text.extend(labels.strip_suffix(',').into_iter().flat_map(|labels| ["{", labels, "}"]));
    text.extend([" ", &number(value), "\n"]);
}

pub(crate) fn number(value: f64) -> String {
    if value == f64::INFINITY { "+Inf".to_owned() } else { value.to_string() }
}
