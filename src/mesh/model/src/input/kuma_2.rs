//! The kinds, fields and values that Kuma 2.x had, with their successors.

use super::suggestion::{Successors, hint};
use crate::registry;

#[rustfmt::skip]
const KINDS: Successors = Successors(&[
    ("CircuitBreaker*", "use MeshCircuitBreaker"),
    ("ExternalService*", "use MeshExternalService, or MeshPassthrough to keep the real host name"),
    ("FaultInjection*", "use MeshFaultInjection"),
    ("HealthCheck*", "use MeshHealthCheck"),
    ("MeshGatewayConfig* MeshGatewayInstance*", "use a Gateway of the Gateway API"),
    ("MeshGatewayRoute*", "use MeshHTTPRoute or MeshTCPRoute with a targetRef of kind MeshGateway"),
    ("ProxyTemplate*", "use MeshProxyPatch"),
    ("RateLimit*", "use MeshRateLimit"),
    ("Retry Retries", "use MeshRetry"),
    ("ServiceInsight* Services", "read the status of MeshServices"),
    ("Timeout*", "use MeshTimeout"),
    ("TrafficLog*", "use MeshAccessLog"),
    ("TrafficPermission*", "use MeshTrafficPermission"),
    ("TrafficRoute*", "use MeshHTTPRoute or MeshTCPRoute, and MeshLoadBalancingStrategy"),
    ("TrafficTrace*", "use MeshTrace"),
    ("VirtualOutbound*", "use HostnameGenerator"),
    ("ZoneEgress*", "use a Dataplane with networking.listeners of type ZoneEgress"),
    ("ZoneIngress*", "use a Dataplane with networking.listeners of type ZoneIngress, and a MeshZoneAddress"),
]);

/// Fields, as the kind and the path in its spec, without indexes.
#[rustfmt::skip]
pub(super) const FIELDS: Successors = Successors(&[
    ("Mesh.mtls", "create a MeshIdentity, and a MeshTLS for the permissive mode"),
    ("Mesh.metrics Dataplane.metrics", "use MeshMetric"),
    ("Mesh.tracing", "use MeshTrace"),
    ("Mesh.logging", "use MeshAccessLog"),
    ("Mesh.networking", "use MeshPassthrough"),
    ("Mesh.routing", "use MeshLoadBalancingStrategy for locality; a zone egress is used when one runs"),
    ("Mesh.constraints", "dataplane tokens decide who joins a mesh"),
    ("Dataplane.probes", "kuma-dp forwards probes on KUMA_APPLICATION_PROBE_PROXY_PORT"),
    ("Dataplane.networking.advertisedAddress", "other proxies must be able to reach networking.address"),
    ("Dataplane.networking.gateway", "label an instance of a MeshGateway with gateways.kuma.io/name; for another gateway, exclude its inbound ports from redirection"),
    ("MeshGateway.selectors MeshGateway.tags", "label its instances with gateways.kuma.io/name"),
    ("MeshGateway.conf.listeners.tags", "use name, and sectionName in policies"),
    ("Dataplane.networking.inbound.tags", "use the labels of the Dataplane, with kuma.io/workload for kuma.io/service, and the field protocol for kuma.io/protocol"),
    ("Dataplane.networking.outbound.tags Dataplane.networking.outbound.service", "use backendRef"),
    ("*transparentProxying.reachableServices", "use reachableBackends"),
    ("*transparentProxying.ipFamilyMode *transparentProxying.redirectPortInboundV6", "set ipFamilyMode in the file of kuma-dp --transparent-proxy-config"),
    ("MeshTrafficPermission.from", "use rules, with the SPIFFE IDs of clients in default.allow and default.deny"),
    ("MeshAccessLog.from MeshCircuitBreaker.from MeshFaultInjection.from MeshRateLimit.from MeshTimeout.from MeshTLS.from", "use rules, in a policy without to"),
    ("*targetRef.name *backendRef.name *backendRefs.name *reachableBackends.refs.name", "use labels, with kuma.io/display-name for a name or kuma.io/workload for the proxies of a workload"),
    ("*targetRef.namespace *backendRef.namespace *backendRefs.namespace *reachableBackends.refs.namespace", "use labels, with k8s.kuma.io/namespace"),
    ("*targetRef.tags *backendRef.tags *backendRefs.tags", "use labels"),
    ("*targetRef.proxyTypes", "label the proxies, and use kind Dataplane with labels"),
    ("*targetRef.mesh *backendRef.mesh *backendRefs.mesh", "a policy applies to its own mesh"),
    ("*openTelemetry.endpoint", "use backendRef and a MeshOpenTelemetryBackend"),
    ("*ringHash.hashPolicies *maglev.hashPolicies", "use default.hashPolicies"),
    ("MeshHealthCheck.to.default.healthyPanicThreshold", "use outlierDetection.healthyPanicThreshold of a MeshCircuitBreaker"),
    ("MeshService.selector.dataplaneTags", "use dataplaneLabels.matchLabels"),
    ("MeshTrust.origin", "the control plane sets status.origin"),
    ("*caCert.secret *clientCert.secret *clientKey.secret", "use type Secret and secretRef"),
    ("*caCert.inline *clientCert.inline *clientKey.inline *.inlineString", "use type InsecureInline and insecureInline.value, without base64"),
]);

/// Values of fields. They are looked up only where the schema does not allow them.
#[rustfmt::skip]
pub(super) const VALUES: Successors = Successors(&[
    ("targetRef.kind=MeshSubset targetRef.kind=MeshService targetRef.kind=MeshServiceSubset", "use kind Dataplane with labels"),
    ("targetRef.kind=MeshHTTPRoute", "select the route in to[].targetRef"),
    ("*kind=MeshServiceSubset *kind=MeshSubset", "create a MeshService for the subset"),
    ("identities.type=ServiceTag", "use type SpiffeID"),
]);

/// What replaces a removed kind. `name` may also be its REST path or its argument in `kumactl`.
pub fn kind_successor(name: &str) -> Option<&'static str> {
    KINDS.find(name)
}

/// The [`hint`] for an unknown kind.
pub fn kind_hint(name: &str) -> String {
    hint(name, kind_successor(name).map(with_command).as_deref(), registry::KINDS.iter().map(|kind| kind.name))
}

/// The advice about a resource, followed by the command that converts resources.
pub(super) fn with_command(advice: &str) -> String {
    format!("{advice}; see kumactl convert")
}
