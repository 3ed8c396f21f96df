//! Metrics of the calls that proxies report.

use crate::definition::HistogramUnit::Seconds;
use crate::definition::MetricSource::ControlPlane;
use crate::definition::{ANY, MetricGroup, counter, histogram};

/// The labels of a port, followed by further ones.
macro_rules! of_port {
    ($($label:literal),*) => {
        &[("mesh", ANY), ("service", ANY), ("service_zone", ANY), ("port", ANY), $(($label, ANY)),*]
    };
}

pub(super) const CALLS: MetricGroup = MetricGroup {
    title: "Calls between services",
    sources: &[ControlPlane],
    metrics: &[
        counter("mesh_calls_total", "Requests and TCP connections, as their callers saw them. A call with retries counts once.")
            .by(of_port!("caller")),
        counter(
            "mesh_call_errors_total",
            "Those that failed or got a client error. Only an answer of the application has an HTTP or gRPC `status`.",
        )
        .by(of_port!("caller", "cause", "status")),
        histogram("mesh_call_duration_seconds", Seconds, "Time until the first byte of their responses, to about a fifth.")
            .by(of_port!()),
        counter(
            "mesh_served_calls_total",
            "Requests and TCP connections, as instances and gateways saw them: each attempt, also of clients without a proxy.",
        )
        .by(of_port!("route")),
        counter("mesh_served_call_errors_total", "Those that failed or got a client error. Only these have denied TCP connections.")
            .by(of_port!("route", "cause", "status")),
        histogram("mesh_served_call_duration_seconds", Seconds, "Time until the first byte of their responses, to about a fifth.")
            .by(of_port!("route")),
    ],
};
