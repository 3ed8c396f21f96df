//! OpenMetrics, as the older text format that the rest reads. Some workloads tell their metrics in it alone.
//!
//! Source: the OpenMetrics specification 1.0. Names of families lack the ending of their samples, times are in
//! seconds, and samples may have an example behind them.

use std::collections::HashMap;
use std::fmt::Write;

/// How its media type begins.
pub(super) const MEDIA_TYPE: &str = "application/openmetrics-text";

/// Rewrites a text line by line. A line that is not understood stays, for the reader to complain of.
pub(super) fn to_prometheus(text: &str) -> String {
    let kinds: HashMap<_, _> = text.lines().filter_map(|line| described(line, "TYPE")).collect();
    let mut lines = String::with_capacity(text.len());
    for line in text.lines() {
        let comment = if let Some((name, kind)) = described(line, "TYPE") {
            Some(format!("# TYPE {} {}", family(name, &kinds), older_kind(kind)))
        } else if let Some((name, help)) = described(line, "HELP") {
            Some(format!("# HELP {} {help}", family(name, &kinds)))
        } else {
            line.starts_with('#').then(String::new)
        };
        let line = comment.or_else(|| sample(line, &kinds)).unwrap_or_else(|| line.to_owned());
        // Writing to a string cannot fail.
        let _ = writeln!(lines, "{line}");
    }
    lines
}

/// Name and rest of a line `# <what> <name> <rest>`.
fn described<'a>(line: &'a str, what: &str) -> Option<(&'a str, &'a str)> {
    let described = line.strip_prefix("# ")?.strip_prefix(what)?.strip_prefix(' ')?;
    Some(described.split_once(' ').unwrap_or((described, "")))
}

/// The name of a family in the older format, where it is that of its samples.
fn family(name: &str, kinds: &HashMap<&str, &str>) -> String {
    let ending = match kinds.get(name) {
        Some(&"counter") => "_total",
        Some(&"info") => "_info",
        _ => "",
    };
    format!("{name}{ending}")
}

fn older_kind(kind: &str) -> &str {
    match kind {
        "info" | "stateset" => "gauge",
        "unknown" | "gaugehistogram" => "untyped",
        same => same,
    }
}

/// A sample without its example, the time in milliseconds; empty for the time at which a series began, which
/// the older format does not have.
fn sample(line: &str, kinds: &HashMap<&str, &str>) -> Option<String> {
    let end = series_end(line)?;
    let (series, rest) = line.split_at(end);
    let name = series.split('{').next()?;
    if name.strip_suffix("_created").is_some_and(|name| kinds.contains_key(name)) {
        return Some(String::new());
    }
    let mut words = rest.split_whitespace().take_while(|word| *word != "#");
    let value = words.next()?;
    let Some(seconds) = words.next() else { return Some(format!("{series} {value}")) };
    let milliseconds = seconds.parse::<f64>().ok()? * 1000.0;
    Some(format!("{series} {value} {milliseconds:.0}"))
}

/// Where name and labels of a sample end.
fn series_end(line: &str) -> Option<usize> {
    let mut quoted = false;
    let mut escaped = false;
    let mut inside = false;
    for (at, c) in line.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            '{' if !quoted => inside = true,
            '}' if !quoted => return Some(at + 1),
            ' ' if !inside => return Some(at),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::exposition::{parse, write};

    #[test]
    fn what_a_workload_tells_in_openmetrics_is_told_in_the_older_format() {
        let text = "\
# TYPE requests counter
# UNIT requests requests
# HELP requests All of them.
requests_total{path=\"/a } # b\"} 5 1700000000.25 # {trace=\"x\"} 1 1700000000
requests_created{path=\"/a } # b\"} 1.7e+09
# TYPE build info
build_info{version=\"1\"} 1
# TYPE latency histogram
latency_bucket{le=\"+Inf\"} 2 # {trace=\"x\"} 0.5
latency_sum 1.5
latency_count 2
latency_created 1.7e+09
# TYPE odd unknown
odd 1
# EOF
";
        let expected = "\
# HELP requests_total All of them.
# TYPE requests_total counter
requests_total{path=\"/a } # b\"} 5 1700000000250
# TYPE build_info gauge
build_info{version=\"1\"} 1
# TYPE latency histogram
latency_bucket{le=\"+Inf\"} 2
latency_sum 1.5
latency_count 2
# TYPE odd untyped
odd 1
";
        assert_eq!(write(&parse(&to_prometheus(text)).unwrap()), expected);
    }

    #[test]
    fn what_is_not_understood_is_complained_of() {
        let error = parse(&to_prometheus("# TYPE a counter\na_total{x=\"1} 2\n")).unwrap_err();
        assert_eq!(error.to_string(), "line 2: expected a closing quote");
    }
}
