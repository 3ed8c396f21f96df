//! Metrics of the servers of a control plane, and of its work on Kubernetes.

use crate::definition::HistogramUnit::{Bytes, Seconds};
use crate::definition::MetricSource::{ControlPlane, Injector};
use crate::definition::{ANY, MetricGroup, counter, gauge, histogram};

/// `handler` is the template of the path.
const REQUEST: &[(&str, &[&str])] = &[("handler", ANY), ("method", ANY), ("code", ANY)];

pub(super) const HTTP: MetricGroup = MetricGroup {
    title: "Servers",
    sources: &[ControlPlane],
    metrics: &[
        histogram("api_server_http_request_duration_seconds", Seconds, "Time to answer a request of the REST API.")
            .by(REQUEST),
        histogram("api_server_http_response_size_bytes", Bytes, "Size of its answer, before compression.").by(REQUEST),
        gauge("api_server_http_requests_inflight", "Requests of the REST API that are being answered.").zeroed(),
        histogram("dp_server_http_request_duration_seconds", Seconds, "Time to answer a proxy, or to open its stream.")
            .by(REQUEST),
        histogram("dp_server_http_response_size_bytes", Bytes, "Size of an answer to a proxy, without streams.")
            .by(REQUEST),
        gauge("dp_server_http_requests_inflight", "Requests of proxies that are being answered, without open streams."),
        histogram(
            "mads_server_http_request_duration_seconds",
            Seconds,
            "Time to answer the service discovery of Prometheus, which waits for changes.",
        )
        .by(REQUEST),
        histogram("mads_server_http_response_size_bytes", Bytes, "Size of a list of targets.").by(REQUEST),
        gauge("mads_server_http_requests_inflight", "Requests for targets that are being answered."),
        counter("grpc_server_started_total", "gRPC calls of proxies and zones.").by(&[("grpc_service", ANY)]),
        counter("dp_server_force_stop_total", "Servers that stopped with open requests.")
            .by(&[("reason", &["shutdown_timeout"])]),
        counter("join_requests_refused_total", "Refused requests to join, renew a token or leave.").zeroed(),
        counter("messages_throttled_total", "Messages of a proxy or zone that exceeded the message rate.")
            .by(&[("source", ANY)]),
    ],
};

pub(super) const QUEUES: MetricGroup = MetricGroup {
    title: "Queues and certificate files",
    sources: &[ControlPlane, Injector],
    metrics: &[
        counter("queue_delayed_total", "Requests that had to wait.").by(&[("queue", ANY)]),
        counter("queue_rejected_total", "Requests that were rejected because too many were waiting.")
            .by(&[("queue", ANY)])
            .zeroed(),
        counter("certwatcher_read_certificate_total", "Attempts to reload a changed certificate file.").zeroed(),
        counter(
            "certwatcher_read_certificate_errors_total",
            "Attempts that failed. The former certificate stays in use.",
        )
        .zeroed(),
    ],
};

pub(super) const KUBERNETES: MetricGroup = MetricGroup {
    title: "Kubernetes",
    sources: &[ControlPlane, Injector],
    metrics: &[
        counter("rest_client_requests_total", "Requests to the API server. Without an answer, the code is `<error>`.")
            .by(&[("code", ANY), ("method", ANY)]),
        histogram("controller_runtime_webhook_latency_seconds", Seconds, "Time to answer an admission review.")
            .by(&[("webhook", ANY), ("result", &["allowed", "refused"])]),
        counter("sidecar_injection_total", "Pods that the injector has reviewed.")
            .by(&[("result", &["success", "skipped", "failed"]), ("reason", ANY)])
            .zeroed(),
    ],
};

pub(super) const KUBERNETES_CONTROLLERS: MetricGroup = MetricGroup {
    title: "Kubernetes controllers of the leader",
    sources: &[ControlPlane],
    metrics: &[
        gauge("workqueue_depth", "Pods, Services, Workloads and Nodes that wait to be reconciled.")
            .by(&[("name", &["cluster"])]),
        counter("controller_runtime_reconcile_total", "Reconciliations that needed the API server.")
            .by(&[("controller", &["pod", "service", "workload", "node"]), ("result", &["success", "error"])]),
        counter("controller_runtime_reconcile_errors_total", "Those that failed and are retried.")
            .by(&[("controller", ANY)]),
        histogram("controller_runtime_reconcile_time_seconds", Seconds, "Time of such a reconciliation.")
            .by(&[("controller", ANY)]),
    ],
};
