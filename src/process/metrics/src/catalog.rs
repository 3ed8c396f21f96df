//! The list of all metrics. Where Kuma has a metric with the same meaning, use its name, unit and labels.

mod calls;
mod control_plane;
mod process;
mod proxies;
mod servers;

use crate::definition::MetricGroup;

/// All metrics, in the order of the manual.
pub const CATALOG: &[MetricGroup] = &[
    control_plane::STATUS,
    calls::CALLS,
    control_plane::STORE,
    control_plane::ZONES,
    proxies::XDS,
    proxies::CERTIFICATES,
    proxies::HEALTH,
    control_plane::CONTROLLERS,
    servers::HTTP,
    servers::QUEUES,
    servers::KUBERNETES,
    servers::KUBERNETES_CONTROLLERS,
    process::PROCESS,
    process::CONNECTIONS,
    process::AGENT,
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{HistogramUnit, MetricType};

    #[test]
    fn names_are_unique_and_agree_with_units() {
        let mut names = std::collections::BTreeSet::new();
        for metric in CATALOG.iter().flat_map(|group| group.metrics) {
            let name = metric.name;
            assert!(names.insert(name), "{name} is listed twice");
            assert!(metric.help.ends_with('.') && !metric.help.contains(['\n', '\\', '|']), "help of {name}");
            assert!(
                metric.labels.iter().all(|(label, _)| !["zone", "le", "job", "instance"].contains(label)),
                "{name}"
            );
            if let MetricType::Histogram(unit) = metric.ty {
                assert_eq!(unit == HistogramUnit::Bytes, name.ends_with("_bytes"), "{name}");
                assert_eq!(unit == HistogramUnit::Seconds, name.ends_with("_seconds") || name == "store", "{name}");
            }
        }
    }
}
