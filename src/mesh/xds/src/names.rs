//! Names of Envoy resources, and the statistics names made from them.

use model::kinds::mesh_gateway::GATEWAY_LISTENER;

pub use model::Kri;
pub(crate) use model::envoy::on_demand::is_service_in_mesh;

/// Secret with the CAs of all trust domains.
pub const TRUST_BUNDLE: &str = "system_trust_bundle";
/// The runtime layer with a key for each allowed caller.
pub const GRANTS: &str = "system_grants";
/// Starts the statistics of the filter that closes the connections of callers who have lost their permission.
pub(crate) const REVOCATION: &str = "system_revocation";
/// Ends the name of a secret with the trust bundle and the identities that a filter chain accepts.
pub(crate) const ACCEPTED_IDENTITIES: &str = "identities";
/// Starts the last part of the name of an HTTP connection manager.
pub(crate) const CONNECTION_MANAGER: &str = "http";
/// Separates the name of a listener from the rest of the name of a part. No generated listener has it.
const PART_SEPARATOR: char = '/';
/// Admin listener and cluster.
pub const ENVOY_ADMIN: &str = "system_envoy_admin";
/// Cluster of kuma-dp's readiness reporter.
pub const PROBE_READINESS: &str = "system_probe_readiness";
/// Listener from which kuma-dp reads its own configuration.
pub const DYNAMIC_CONFIG: &str = "system_dynamicconfig";
/// Secret with the client certificate of a gateway for backends that serve HTTPS themselves.
pub(crate) const BACKEND_CERTIFICATE: &str = "system_gateway_backend_certificate";
/// Cluster of the local SPIRE agent.
pub const SPIRE_AGENT: &str = "system_identity_sds-spire-agent";
/// Cluster for direct connections to other dataplanes.
pub const DIRECT_ACCESS: &str = "direct_access";
/// Cluster and filter chain for calls to the addresses of Pods and machines.
pub const POD_ADDRESSES: &str = "self_pod_addresses";
/// Key in the filter state for the SPIFFE IDs of the Pod that a connection goes to.
pub const POD_IDENTITY_KEY: &str = "kuma.pod_identity";
/// Cluster without endpoints, for redirected connections without a destination.
pub const NO_DESTINATION_INBOUND: &str = "self_transparentproxy_no_destination_inbound";
/// How the names of [`passthrough_inbound`] begin.
pub(crate) const PASSTHROUGH_INBOUND: &str = "self_transparentproxy_passthrough_inbound_ipv";
/// The same for [`passthrough_outbound`].
pub(crate) const PASSTHROUGH_OUTBOUND: &str = "self_transparentproxy_passthrough_outbound_ipv";
/// The start of the name of each listener of a zone ingress.
pub(crate) const ZONE_INGRESS: &str = "self_zoneingress_dp_";
/// The same for a zone egress.
const ZONE_EGRESS: &str = "self_zoneegress_dp_";
/// The same for inbounds.
const INBOUND: &str = "self_inbound_dp_";

/// Listener and cluster of redirected inbound connections that match no inbound.
pub fn passthrough_inbound(ip_version: u8) -> String {
    format!("{PASSTHROUGH_INBOUND}{ip_version}")
}

/// Listener and cluster of redirected outbound connections that match no outbound.
pub fn passthrough_outbound(ip_version: u8) -> String {
    format!("{PASSTHROUGH_OUTBOUND}{ip_version}")
}

/// Listener, cluster and routes of an inbound; the section is its name or port number.
pub fn inbound(section: &str) -> String {
    format!("{INBOUND}{section}")
}

/// Listener of a zone ingress; the section is its name or port number.
pub fn zone_ingress(section: &str) -> String {
    format!("{ZONE_INGRESS}{section}")
}

/// Listener of a zone egress; the section is its name or port number.
pub fn zone_egress(section: &str) -> String {
    format!("{ZONE_EGRESS}{section}")
}

/// Listener of a port of a gateway.
pub fn gateway(port: u16) -> String {
    format!("{GATEWAY_LISTENER}{port}")
}

/// The port in the name of a listener of a gateway, or of one of its parts.
pub fn parse_gateway_port(name: &str) -> Option<u16> {
    listener_of(name).strip_prefix(GATEWAY_LISTENER)?.parse().ok()
}

/// The identifier of the port that a cluster leads to. A port can have further clusters: one for each way in which a gateway
/// calls it, and one for each zone of a weighted route.
pub fn port_of_cluster(cluster: &str) -> &str {
    listener_of(cluster)
}

/// The suffix in the name of a further cluster of a port; `None` for its main cluster.
pub(crate) fn variant_of_cluster(cluster: &str) -> Option<&str> {
    cluster.split_once(PART_SEPARATOR).map(|(_, variant)| variant)
}

/// A resource that was split from a listener, or from one of its filter chains.
pub(crate) fn part_of(whole: &str, part: impl std::fmt::Display) -> String {
    format!("{whole}{PART_SEPARATOR}{part}")
}

/// The listener that routes, a filter or a secret were split from; otherwise the same name.
pub fn listener_of(part: &str) -> &str {
    part.split_once(PART_SEPARATOR).map_or(part, |(listener, _)| listener)
}

/// Whether a filter that was split from a listener is an HTTP connection manager.
pub(crate) fn is_connection_manager(filter: &str) -> bool {
    filter.rsplit_once(PART_SEPARATOR).is_some_and(|(_, role)| role.starts_with(CONNECTION_MANAGER))
}

/// Whether a secret contains the trusted CAs.
pub(crate) fn has_trust_bundle(secret: &str) -> bool {
    secret == TRUST_BUNDLE || secret.rsplit_once(PART_SEPARATOR).is_some_and(|(_, last)| last == ACCEPTED_IDENTITIES)
}

/// Whether a listener serves the proxy itself, and no calls of workloads.
pub(crate) fn is_system(listener: &str) -> bool {
    listener.starts_with("system_")
}

/// Whether the resource decides who may call the proxy, or where its workload may call: its inbounds, the passthrough, and the trust
/// bundle. Other resources mostly belong to services, of which others can create any number.
pub fn controls_access(name: &str) -> bool {
    name.starts_with("self_") || name == TRUST_BUNDLE
}

/// Whether other proxies call this listener.
pub fn takes_calls(listener: &str) -> bool {
    has_permissions(listener) || listener.starts_with(ZONE_INGRESS)
}

/// Whether permissions decide who may use this listener, or the listener of this part.
pub fn has_permissions(listener: &str) -> bool {
    [INBOUND, ZONE_EGRESS, PASSTHROUGH_INBOUND].iter().any(|prefix| listener.starts_with(prefix))
}

/// Makes a name valid in statistics: characters outside `[a-zA-Z0-9_-]` become `_`.
pub fn stat_name(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() || matches!(c, '_' | '-') { c } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_keep_only_safe_characters() {
        assert_eq!(stat_name("direct_access_10.0.0.1:80"), "direct_access_10_0_0_1_80");
        assert_eq!(stat_name("kri_a-b"), "kri_a-b");
    }
}
