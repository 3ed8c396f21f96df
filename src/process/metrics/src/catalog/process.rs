//! Metrics of every process, and of the agent of a proxy.

use crate::definition::HistogramUnit::Seconds;
use crate::definition::MetricSource::{Agent, ControlPlane, Injector};
use crate::definition::{ANY, MetricGroup, counter, gauge, histogram};

pub(super) const PROCESS: MetricGroup = MetricGroup {
    title: "Process",
    sources: &[ControlPlane, Agent, Injector],
    metrics: &[
        counter("process_cpu_seconds_total", "CPU time in user and kernel mode."),
        gauge("process_resident_memory_bytes", "Resident memory."),
        gauge("process_virtual_memory_bytes", "Virtual memory."),
        gauge("process_open_fds", "Open file descriptors."),
        gauge("process_max_fds", "The limit of open file descriptors."),
        gauge("process_threads", "Threads."),
        gauge("process_start_time_seconds", "Unix time at which the process started."),
        counter("log_lines_dropped_total", "Log lines that exceeded the rate of their statement.").zeroed(),
        gauge(
            "metrics_undeclared",
            "Names a metric that is not served because it differs from this catalog. This is a bug.",
        )
        .by(&[("name", ANY)]),
    ],
};

pub(super) const CONNECTIONS: MetricGroup = MetricGroup {
    title: "Connections",
    sources: &[ControlPlane, Agent, Injector],
    metrics: &[
        counter("connections_accepted_total", "Accepted connections.").by(&[("server", ANY)]),
        gauge("connections_open", "Open connections.")
            .by(&[("server", ANY), ("client", &["anonymous", "authenticated"])]),
        counter("connections_closed_total", "Connections that a limit has closed.")
            .by(&[("server", ANY), ("reason", &["full", "evicted", "timeout"])]),
        counter("messages_refused_total", "Messages that a limit has refused.")
            .by(&[("server", ANY), ("reason", &["evicted", "timeout", "too_long"])]),
    ],
};

pub(super) const AGENT: MetricGroup = MetricGroup {
    title: "DNS, access logs and cache of a proxy",
    sources: &[Agent],
    metrics: &[
        counter("dns_queries_total", "Answered DNS queries.")
            .by(&[("qtype", &["A", "AAAA", "other"]), ("source", &["local", "upstream"])]),
        counter("dns_response_codes_total", "DNS answers.")
            .by(&[("rcode", &["noerror", "nxdomain", "servfail", "other"])]),
        counter("dns_queries_refused_total", "Forwarded queries that failed because too many were waiting.").zeroed(),
        histogram("dns_request_duration_seconds", Seconds, "Time to answer a query."),
        histogram("dns_upstream_request_duration_seconds", Seconds, "Time that a forwarded query took."),
        counter("dns_upstream_request_failure_count", "Forwarded queries that no resolver answered.").zeroed(),
        gauge("dns_entries_total", "Names of the mesh that the proxy resolves."),
        histogram("dns_config_ready_wait_seconds", Seconds, "Time from the start until the first names arrived."),
        counter("access_log_lines_dropped_total", "Access log lines that could not be sent to a TCP backend.").zeroed(),
        counter(
            "telemetry_exports_dropped_total",
            "Requests that an OpenTelemetry collector has not taken, or only in part.",
        )
        .by(&[("signal", &["traces", "logs", "metrics"])])
        .zeroed(),
        gauge("application_up", "1 if an application of a MeshMetric has answered this scrape, otherwise 0.")
            .by(&[("kuma_application", ANY)]),
        gauge(
            "config_from_cache",
            "1 if the proxy has started from its cache, and no control plane has answered since.",
        ),
        counter(
            "redirect_repairs_total",
            "Times that another program changed the iptables rules, and kuma-dp restored them.",
        ),
        counter("config_cache_errors_total", "Failed attempts to write or delete the configuration cache.").zeroed(),
    ],
};
