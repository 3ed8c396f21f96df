//! Measured values, their medians, and Markdown tables of them.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

#[derive(Clone, Debug, Default)]
pub(crate) struct Figures {
    /// The samples of each figure, in the order of measurement.
    samples: Vec<(String, Vec<f64>)>,
    faults: Vec<String>,
}

impl Figures {
    /// Adds a sample. The name ends with the unit.
    pub(crate) fn add(&mut self, name: &str, sample: f64) {
        match self.samples.iter_mut().find(|(known, _)| known == name) {
            Some((_, samples)) => samples.push(sample),
            None => self.samples.push((name.to_owned(), vec![sample])),
        }
    }

    /// Adds a count that must be zero.
    pub(crate) fn add_faults(&mut self, name: &str, count: usize) {
        self.add(name, count as f64);
        self.faults.extend((count > 0).then(|| format!("{name}: {count}")));
    }

    pub(crate) fn check(&self) -> Result<()> {
        ensure!(self.faults.is_empty(), "{}", self.faults.join("; "));
        Ok(())
    }

    /// Adds each median of `other` as one sample.
    pub(crate) fn add_medians(&mut self, other: &Self) {
        self.faults.extend_from_slice(&other.faults);
        for (name, samples) in &other.samples {
            self.add(name, percentile(samples, 50));
        }
    }

    /// Prints the figures as progress.
    pub(crate) fn log(&self) {
        for (name, samples) in &self.samples {
            eprintln!("  {name}: {}", summary(samples));
        }
    }
}

/// A table with the median and range of each figure. Later columns also get their ratio to the first.
pub(crate) fn table(columns: &[(String, Figures)]) -> String {
    let Some(((title, first), others)) = columns.split_first() else { return String::new() };
    let mut header = vec!["figure", title];
    header.extend(others.iter().flat_map(|(title, _)| [title.as_str(), "ratio"]));
    let mut text = format!("| {} |\n{}|", header.join(" | "), "|---".repeat(header.len()));
    for (name, base) in &first.samples {
        let mut cells = vec![name.clone(), summary(base)];
        for (_, other) in others {
            let samples = other.samples.iter().find(|(known, _)| known == name).map_or(&[][..], |(_, samples)| samples);
            let ratio = percentile(samples, 50) / percentile(base, 50);
            cells.extend([summary(samples), if ratio.is_finite() { format!("{ratio:.2}") } else { String::new() }]);
        }
        text += &format!("\n| {} |", cells.join(" | "));
    }
    text
}

/// Milliseconds, to a hundredth.
pub(crate) fn ms(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 100_000.0).round() / 100.0
}

/// The median, the 99th percentile and the maximum, in milliseconds.
pub(crate) fn percentiles(durations: &[Duration]) -> Value {
    let samples: Vec<_> = durations.iter().copied().map(ms).collect();
    json!({"p50": percentile(&samples, 50), "p99": percentile(&samples, 99), "max": percentile(&samples, 100)})
}

fn percentile(samples: &[f64], percent: usize) -> f64 {
    let mut sorted = samples.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get((sorted.len() * percent).div_ceil(100).saturating_sub(1)).copied().unwrap_or(f64::NAN)
}

fn summary(samples: &[f64]) -> String {
    let rounded = |value: f64| if value < 100.0 { (value * 10.0).round() / 10.0 } else { value.round() };
    let [min, median, max] = [0, 50, 100].map(|percent| rounded(percentile(samples, percent)));
    if min < max { format!("{median} ({min} to {max})") } else { median.to_string() }
}
