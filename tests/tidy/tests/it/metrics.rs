//! The code and the catalog of metrics agree. Names that are passed in variables are checked when they are recorded
//! (`metrics_undeclared`).

use metric_catalog::{CATALOG, MetricDefinition};

use crate::sources::{read, rust_files, shown};

fn catalog() -> impl Iterator<Item = &'static MetricDefinition> {
    CATALOG.iter().flat_map(|group| group.metrics)
}

/// The code of the programs, without spaces, unit tests and the catalog.
fn code() -> String {
    let mut code = String::new();
    for file in rust_files() {
        if !["tests/", "src/process/metrics/src/catalog"].iter().any(|start| shown(&file).starts_with(start)) {
            code.extend(read(&file).split("#[cfg(test)]\nmod tests {").take(1).flat_map(str::split_whitespace));
        }
    }
    code
}

/// The text up to the parenthesis that closes a call.
fn arguments(rest: &str) -> &str {
    let mut depth = 1;
    let is_end = |c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        depth == 0
    };
    rest.split(is_end).next().unwrap_or(rest)
}

#[test]
fn every_recorded_metric_is_in_the_catalog() {
    let code = code();
    for (call, ty) in
        [("counter!", "counter"), ("gauge!", "gauge"), ("histogram!", "histogram"), ("scrape.sample", "gauge")]
    {
        for arguments in code.split(&format!("{call}(\"")).skip(1).map(arguments) {
            let parts: Vec<_> = arguments.split('"').collect();
            let metric = catalog().find(|metric| metric.name == parts[0] && metric.ty.name() == ty);
            let metric =
                metric.unwrap_or_else(|| panic!("add the {ty} {} to src/process/metrics/src/catalog", parts[0]));
            for label in parts.windows(2).filter(|pair| pair[1].starts_with("=>")).map(|pair| pair[0]) {
                assert!(metric.labels.iter().any(|(name, _)| *name == label), "{} has no label {label}", metric.name);
            }
        }
    }
}

#[test]
fn every_metric_of_the_catalog_is_recorded() {
    let code = code();
    let unused: Vec<_> =
        catalog().map(|metric| metric.name).filter(|name| !code.contains(&format!("\"{name}\""))).collect();
    assert!(unused.is_empty(), "{unused:?}");
}
