//! All cases, in the order in which they run.

use crate::harness::Case;
use crate::harness::Run::{Differential, Meshed, OwnCluster};

/// The command line selects cases by the beginning of their names.
pub(crate) const CASES: &[Case] = &[
    Case::new("workloads-http", Differential(|ns| Box::pin(super::workloads::http(ns)))),
    Case::new("workloads-etcd", Differential(|ns| Box::pin(super::workloads::etcd(ns)))),
    Case::new("workloads-mariadb", Differential(|ns| Box::pin(super::workloads::mariadb(ns)))),
    Case::new("workloads-nginx", Differential(|ns| Box::pin(super::workloads::nginx(ns)))),
    Case::new("endpoints-readiness", Differential(|ns| Box::pin(super::endpoints::readiness(ns)))),
    Case::new("endpoints-slices", Differential(|ns| Box::pin(super::endpoints::slices(ns)))),
    Case::new("endpoints-switch", Differential(|ns| Box::pin(super::endpoints::switch(ns)))),
    Case::new("services-routing", Differential(|ns| Box::pin(super::service_fields::routing(ns)))),
    Case::new("services-types", Differential(|ns| Box::pin(super::service_fields::types(ns)))),
    Case::new("pods-host-network", Differential(|ns| Box::pin(super::pod_fields::host_network::skipped(ns)))),
    Case::new("pods-node-refused", Meshed(|ns| Box::pin(super::pod_fields::host_network::refused(ns)))),
    Case::new("pods-hardened", Differential(|ns| Box::pin(super::pod_fields::hardened(ns)))),
    Case::new("pods-resources", Differential(|ns| Box::pin(super::pod_fields::resources(ns)))),
    Case::new("pods-copies", Differential(|ns| Box::pin(super::pod_fields::copies(ns)))),
    Case::new("pods-failures", Meshed(|ns| Box::pin(super::pod_fields::failures(ns)))),
    Case::new("probes-rules", Differential(|ns| Box::pin(super::probes::rules(ns)))),
    Case::new("probes-start-and-end", Differential(|ns| Box::pin(super::probes::start_and_end(ns)))),
    Case::new("probes-hung-sidecar", Meshed(|ns| Box::pin(super::probes::sidecar::hung(ns)))),
    Case::new("inbound-permissive", Differential(|ns| Box::pin(super::inbound::permissive(ns)))),
    Case::new("inbound-pod-addresses", Differential(|ns| Box::pin(super::inbound::pod_addresses(ns)))),
    Case::new("inbound-pod-identities", Meshed(|ns| Box::pin(super::inbound::pod_identities(ns)))),
    Case::new("inbound-passthrough", Differential(|ns| Box::pin(super::inbound::passthrough(ns)))),
    Case::new("source-address", Meshed(|ns| Box::pin(super::inbound::source_address::callers(ns)))),
    Case::new("source-address-refused", Meshed(|ns| Box::pin(super::inbound::source_address::missing_capability(ns)))),
    Case::new("migration-in-and-out", Meshed(|ns| Box::pin(super::migration::in_and_out(ns)))),
    Case::new("migration-opt-in", Meshed(|ns| Box::pin(super::migration::opt_in_and_forbid(ns)))),
    Case::new("gateway-api-fields", Meshed(|ns| Box::pin(super::gateway_api::fields(ns)))),
    Case::new("gateway-api-staged", Meshed(|ns| Box::pin(super::gateway_api::staged(ns)))),
    Case::new("gateway-api-edge", Meshed(|ns| Box::pin(super::gateway_api::edge::meshed_backend(ns)))),
    Case::new("gateway-api-conformance-mesh", Meshed(|ns| Box::pin(super::gateway_api::conformance::mesh(ns)))),
    Case::new("gateway-api-conformance-gateway", Meshed(|ns| Box::pin(super::gateway_api::conformance::gateway(ns)))),
    Case::new("kubeconfig", Meshed(|ns| Box::pin(super::kubeconfig::rights(ns)))),
    Case::new("answers", OwnCluster(|cluster| Box::pin(super::answers::all(cluster)))),
    Case::new("autoscaler", OwnCluster(|cluster| Box::pin(super::lifecycle::autoscaler::scale_out_and_in(cluster)))),
    Case::new("cni", OwnCluster(|cluster| Box::pin(super::cni::all(cluster)))),
    Case::new("lifecycle", OwnCluster(|cluster| Box::pin(super::lifecycle::all(cluster)))),
    Case::new("manual", OwnCluster(|cluster| Box::pin(super::manual::get_started(cluster)))),
    Case::new("upgrade", OwnCluster(|cluster| Box::pin(super::lifecycle::releases::upgrade_and_roll_back(cluster)))),
    Case::new("zones", OwnCluster(|cluster| Box::pin(super::zones::cluster_and_machines(cluster)))),
    // Last, because the deletion of its namespaces slows the cluster down.
    Case::new("large-sidecar", Meshed(|ns| Box::pin(super::probes::sidecar::large(ns)))),
];
