//! Metrics of the state of a control plane, its store, its controllers and its zones.

use crate::definition::HistogramUnit::{Milliseconds, Seconds};
use crate::definition::MetricSource::ControlPlane;
use crate::definition::{ANY, Merge, MetricGroup, counter, gauge, histogram};

pub(super) const STATUS: MetricGroup = MetricGroup {
    title: "Status",
    sources: &[ControlPlane],
    metrics: &[
        gauge("cp_info", "Always 1.").by(&[
            ("product", ANY),
            ("version", ANY),
            ("instance_id", ANY),
            ("cluster_id", ANY),
        ]),
        gauge("leader", "1 if this replica is the leader, otherwise 0."),
        gauge("resources_count", "Stored resources.").by(&[("resource_type", ANY)]),
        gauge("mesh_dataplanes", "Dataplanes, by whether their proxy is connected to any replica.")
            .by(&[("mesh", ANY), ("status", &["online", "offline"])])
            .merged(Merge::Sum),
        gauge(
            "findings",
            "The open findings of `kumactl get findings`. All replicas of a control plane have the same.",
        )
        .by(&[("code", ANY), ("severity", &["error", "warning"]), ("mesh", ANY), ("service", ANY), ("root_cause", ANY)])
        .merged(Merge::Sum),
        gauge("findings_evaluation_timestamp_seconds", "Unix time at which this replica last evaluated all findings."),
        gauge("rollout_end_timestamp_seconds", "Unix time at which a rollout ended.")
            .by(&[("mesh", ANY), ("rollout", ANY), ("result", &["completed", "reverted", "aborted", "superseded"])])
            .merged(Merge::Max),
        gauge(
            "unapplied_resources",
            "Resources that are not in effect on this replica or its proxies. Unlike `findings`, it needs no store.",
        )
        .by(&[("reason", ANY), ("severity", &["error", "warning"])]),
        gauge(
            "credential_expiry_timestamp_seconds",
            "Unix time at which the first token or certificate of a type expires.",
        )
        .by(&[("credential", ANY)]),
        counter("quota_refusals_total", "Writes that a quota has refused.")
            .by(&[("setting", ANY), ("tenant", ANY)])
            .zeroed(),
        counter("actor_panics_total", "Panics of a component. Each is a bug.")
            .by(&[("actor", &["dataplane", "mesh", "controllers", "task"])])
            .zeroed(),
    ],
};

pub(super) const STORE: MetricGroup = MetricGroup {
    title: "Store",
    sources: &[ControlPlane],
    metrics: &[
        histogram(
            "store",
            Seconds,
            "Time of a transaction, named after its first resource, or of a consistent read. Other reads use memory.",
        )
        .by(&[("operation", &["create", "update", "delete", "get", "list"]), ("resource_type", ANY)]),
        counter(
            "store_writes_total",
            "Resources that this replica has created, updated or deleted. Every replica applies them.",
        )
        .by(&[("resource_type", ANY)]),
        counter("store_conflicts", "Transactions that failed because a resource had changed.")
            .by(&[("resource_type", ANY)]),
        counter("store_errors_total", "Transactions and consistent reads that failed for another reason.")
            .by(&[("reason", &["no_leader", "unavailable", "unknown", "stopped", "refused"])])
            .zeroed(),
        gauge("raft_has_leader", "1 if this replica knows a leader, otherwise 0.")
            .by(&[("role", &["voter", "learner"])]),
        gauge("raft_healthy", "0 if this replica lags or cannot write to its disk, otherwise 1."),
        gauge("raft_disk_available_bytes", "Free space on the file system of the data directory."),
        gauge("raft_disk_size_bytes", "Size of the file system of the data directory."),
        gauge("raft_term", "The current term. It grows with each election."),
        gauge("raft_voters", "Voting replicas of the group."),
        gauge("raft_replica_lag_entries", "Log entries that the replica with this address lacks. Only on the leader.")
            .by(&[("replica", ANY)])
            .merged(Merge::Max),
        histogram("raft_commit_seconds", Seconds, "Time from proposing an entry until the leader has applied it."),
        histogram("raft_fsync_seconds", Seconds, "Time to sync the log to disk."),
    ],
};

pub(super) const CONTROLLERS: MetricGroup = MetricGroup {
    title: "Controllers of the leader",
    sources: &[ControlPlane],
    metrics: &[
        histogram("component_meshservice_generator", Milliseconds, "Time to generate MeshServices."),
        histogram("component_workload_generator", Milliseconds, "Time to generate Workloads."),
        histogram("component_vip_allocator", Milliseconds, "Time to allocate virtual addresses."),
        histogram("component_hostname_generator", Milliseconds, "Time to generate hostnames."),
        histogram("component_ms_status_updater", Milliseconds, "Time to compute the status of MeshServices."),
        histogram(
            "component_mzms_status_updater",
            Milliseconds,
            "Time to compute the status of MeshMultiZoneServices.",
        ),
        histogram("component_workload_status_updater", Milliseconds, "Time to compute the status of Workloads."),
        histogram(
            "component_motb_status_updater",
            Milliseconds,
            "Time to compute the status of MeshOpenTelemetryBackends.",
        ),
    ],
};

pub(super) const ZONES: MetricGroup = MetricGroup {
    title: "Zones",
    sources: &[ControlPlane],
    metrics: &[
        gauge(
            "kds_zone_active_connections",
            "1 if a zone is connected to this replica of the global control plane, 0 for other enabled zones.",
        )
        .by(&[("zone_name", ANY)]),
        gauge("kds_zone_revisions_behind", "Revisions that a connected zone has not stored yet.")
            .by(&[("zone_name", ANY)])
            .merged(Merge::Max),
        histogram(
            "kds_delta_generation",
            Milliseconds,
            "Time to compute what a change means for another control plane.",
        )
        .by(&[("reason", &["event"]), ("result", &["changed", "no_changes"]), ("zone_name", ANY)]),
        histogram("kds_resources_sync", Milliseconds, "Time to store changes from another control plane."),
        counter("kds_resources_repaired_total", "Copies that differed from another control plane, and were repaired.")
            .by(&[("zone_name", ANY)]),
        counter("kds_nack_total", "Resources from another control plane that this one has refused.")
            .by(&[("zone_name", ANY), ("resource_type", ANY)]),
    ],
};
