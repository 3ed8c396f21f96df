//! All metrics of all programs, and the registry that serves them in the text format of Prometheus.
//!
//! Code records events with the macros of the crate `metrics`. State, such as leadership, is read for each [`MetricScrape`]
//! instead, so its series disappear with it. Either way a metric needs an entry in [`CATALOG`], which gives it its type,
//! buckets and help text, and its line in `docs/reference/metrics.md`.
//!
//! - `catalog` lists all metrics, and `definition` is the type of its entries.
//! - `registry` keeps the recorded values, with one `series` for each set of labels.
//! - `scrape` builds the response to one request for metrics.
//! - `reference` generates the reference page.

mod catalog;
mod definition;
#[cfg(test)]
mod reference;
mod registry;
mod scrape;
mod series;

pub use catalog::CATALOG;
pub use definition::{HistogramUnit, MetricDefinition, MetricGroup, MetricSource, MetricType};
pub use registry::{MetricRegistry, RegistryInstalled};
pub use scrape::MetricScrape;
