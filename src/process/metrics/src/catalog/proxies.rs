//! Metrics of a control plane about its proxies.

use crate::definition::HistogramUnit::{Bytes, Items, Milliseconds, Seconds};
use crate::definition::MetricSource::ControlPlane;
use crate::definition::{ANY, Merge, MetricGroup, counter, gauge, histogram};

pub(super) const XDS: MetricGroup = MetricGroup {
    title: "Configuration of proxies",
    sources: &[ControlPlane],
    metrics: &[
        gauge("traffic_series", "Series in the table of calls, which `traffic.maxSeries` limits.").zeroed(),
        gauge("xds_streams_active", "Proxies that are connected to this replica.").zeroed(),
        gauge("xds_client_versions", "The same by the version of `kuma-dp`.").by(&[("client_version", ANY)]),
        counter("xds_streams_refused", "Refused connection attempts. The log has the reason.").zeroed(),
        counter("xds_streams_moved_total", "Proxies that this replica has sent to another one.").zeroed(),
        histogram(
            "xds_generation",
            Milliseconds,
            "Time to generate the configuration of a proxy. `generated` means that it has not changed.",
        )
        .by(&[("proxy_type", &["dataplane"]), ("result", &["changed", "generated"])]),
        histogram("xds_snapshot_resources", Items, "Envoy resources in a changed configuration.")
            .by(&[("resource_type", ANY)]),
        histogram("xds_delivery", Milliseconds, "Time from a changed configuration until the proxy has answered."),
        counter("xds_dataplane_config_regenerated_total", "Proxies that changes have affected.").by(&[("mesh", ANY)]),
        counter("xds_responses_sent", "Responses to proxies.").by(&[("type_url", ANY)]),
        histogram("xds_responses_sent_bytes", Bytes, "Size of a response.").by(&[("type_url", ANY)]),
        counter("xds_requests_received", "Requests of proxies. A subscription has no `confirmation`.")
            .by(&[("type_url", ANY), ("confirmation", &["ACK", "NACK"])])
            .zeroed(),
        gauge("xds_refused_resources", "Envoy resources that proxies reject now, by the kind that caused it.")
            .by(&[("type_url", ANY), ("cause", ANY)]),
        histogram("xds_propagation_seconds", Seconds, "Time from a write until an affected proxy has answered.")
            .by(&[("kind", ANY)]),
        histogram(
            "xds_propagation_hop_seconds",
            Seconds,
            "Parts of that time: storing, updating the view of the mesh, waiting for a CPU, generating, waiting \
             for the connection, and for the answer.",
        )
        .by(&[("hop", &["commit", "fold", "wake", "generate", "send", "ack"])]),
        counter(
            "xds_verify_differences_total",
            "Wrong incremental results that `xdsServer.verifyViews` has found. Each is a bug.",
        )
        .by(&[("of", &["view", "configuration", "touched"])]),
        counter("dataplane_insight_writes", "Updates of DataplaneInsights.")
            .by(&[("result", &["written", "equal", "failed"])]),
    ],
};

pub(super) const CERTIFICATES: MetricGroup = MetricGroup {
    title: "Certificates of proxies",
    sources: &[ControlPlane],
    metrics: &[
        counter("xds_identities_issued_total", "Issued certificates.").zeroed(),
        counter("xds_generation_errors", "Failures to issue a certificate.").zeroed(),
        gauge("cert_generation_backoff", "Proxies that wait for another attempt.").zeroed(),
        gauge(
            "xds_cert_expiration_timestamp_seconds",
            "Unix time at which the first certificate of a proxy of this replica expires.",
        )
        .by(&[("mesh", ANY)])
        .merged(Merge::Min),
        gauge(
            "xds_cert_not_before_timestamp_seconds",
            "Unix time from which the certificates of all proxies of this replica are valid.",
        )
        .by(&[("mesh", ANY)])
        .merged(Merge::Max),
    ],
};

pub(super) const HEALTH: MetricGroup = MetricGroup {
    title: "Health checks of workloads",
    sources: &[ControlPlane],
    metrics: &[
        gauge("hds_streams_active", "Proxies that are connected to the health discovery service.").zeroed(),
        histogram("hds_generation", Milliseconds, "Time to generate changed health checks for a proxy."),
        counter("hds_responses_sent", "Health reports that proxies have sent.").zeroed(),
    ],
};
