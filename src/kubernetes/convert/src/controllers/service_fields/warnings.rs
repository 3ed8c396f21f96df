//! Finds the fields of a Service that behave differently with sidecars. Each warning names the field and a remedy.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::destination_ports::PORTS_MAX;
use model::kinds::protocol::Protocol;
use model::labels::topology::TOPOLOGY_ZONE;

use super::super::inbounds::PodPorts;
use super::protocol::{ANNOTATION_SUFFIX, declared, known_protocol, protocol_of};
use crate::annotations::{EXCLUDE_INBOUND_PORTS, IGNORE};
use crate::objects::{PodView, ServicePortView, ServiceView};

/// The content of a Warning event on a Service or Pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectWarning {
    /// The reason of the event.
    pub reason: &'static str,
    /// Its message. It names no Pod, so that a rollout does not repeat it.
    pub note: String,
}

/// What has to be known of the cluster.
#[derive(Clone, Debug)]
pub struct ServiceWarningFacts<'a> {
    /// A Pod of the Service with a sidecar. It stands for all of them.
    pub pod: Option<&'a PodView>,
    /// The ports of its inbounds.
    pub inbound_ports: BTreeSet<u32>,
    /// The Services of the namespace.
    pub services: &'a [ServiceView],
    /// `injector.nodeLabelsToCopy`.
    pub node_labels_to_copy: &'a [String],
}

/// The warnings for a Service that is part of a mesh, at most one for each reason.
pub fn service_warnings(service: &ServiceView, facts: &ServiceWarningFacts<'_>) -> Vec<ObjectWarning> {
    let notes = [
        ("ClientAddressNotPreserved", client_address(service, facts)),
        ("SessionAffinityByHash", session_affinity(service)),
        ("TrafficDistributionIgnored", distribution(service, facts)),
        ("PortOutsideMesh", facts.pod.and_then(|_| other_transport(service))),
        ("DnsRedirected", redirected_dns(service)),
        ("IgnoredKumaAnnotation", ignored_annotation(service)),
        ("ConflictingProtocols", conflicting_protocols(service, facts)),
    ];
    notes.into_iter().filter_map(|(reason, note)| Some(ObjectWarning { reason, note: note? })).collect()
}

/// The ports of a Service that lead to an inbound, each with the port of that.
fn proxied_ports<'a>(service: &'a ServiceView, facts: &ServiceWarningFacts<'_>) -> Vec<(&'a ServicePortView, u16)> {
    let Some(of_pod) = facts.pod.map(PodPorts::new) else { return Vec::new() };
    let tcp = service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX);
    let found = tcp.filter_map(|port| Some((port, of_pod.find(port)?.number)));
    found.filter(|(_, target)| facts.inbound_ports.contains(&u32::from(*target))).collect()
}

/// The remedy that lets calls to these ports of the Pods bypass their sidecars.
pub(super) fn exclusion(ports: impl IntoIterator<Item = u16>) -> Option<String> {
    let ports: Vec<_> = BTreeSet::from_iter(ports).iter().map(ToString::to_string).collect();
    (!ports.is_empty())
        .then(|| format!("add {} to the annotation {EXCLUDE_INBOUND_PORTS} of the Pods", ports.join(",")))
}

fn client_address(service: &ServiceView, facts: &ServiceWarningFacts<'_>) -> Option<String> {
    service.spec.exposed_by().filter(|_| service.spec.external_traffic_policy == "Local")?;
    Some(format!(
        "spec.externalTrafficPolicy: calls stay on their node, but the application sees the address of its sidecar. \
         If it needs the address of the client, {}",
        exclusion(proxied_ports(service, facts).into_iter().map(|(_, target)| target))?
    ))
}

fn session_affinity(service: &ServiceView) -> Option<String> {
    service.spec.addresses().next().filter(|_| service.spec.session_affinity == "ClientIP")?;
    Some(format!(
        "spec.sessionAffinity: callers with a sidecar keep their Pod by a hash of their address. timeoutSeconds has no \
         effect, and a new Pod takes over its share of the callers. If sessions must survive that, take the Service out of \
         the mesh: annotate it with {IGNORE}: \"true\", and list its target ports in {EXCLUDE_INBOUND_PORTS} on the Pods"
    ))
}

fn distribution(service: &ServiceView, facts: &ServiceWarningFacts<'_>) -> Option<String> {
    let is_auto = |key: &&str| service.metadata.annotations.get(*key).is_some_and(|it| it.eq_ignore_ascii_case("auto"));
    let annotations = ["service.kubernetes.io/topology-mode", "service.kubernetes.io/topology-aware-hints"];
    let field = service.spec.traffic_distribution.as_ref().map(|_| "spec.trafficDistribution");
    let field = annotations.into_iter().find(is_auto).or(field)?;
    facts.node_labels_to_copy.iter().all(|key| key != TOPOLOGY_ZONE).then(|| {
        format!(
            "{field}: sidecars do not know their zone. Add {TOPOLOGY_ZONE} to the setting \
             runtime.kubernetes.injector.nodeLabelsToCopy of the control plane"
        )
    })
}

fn other_transport(service: &ServiceView) -> Option<String> {
    let ports = service.spec.ports.iter().filter(|port| !port.is_tcp());
    let ports: Vec<_> = ports.map(|port| format!("{}/{}", port.port, port.protocol)).collect();
    (!ports.is_empty()).then(|| {
        format!(
            "spec.ports: sidecars carry only TCP, so neither mTLS nor MeshTrafficPermissions protect {}. \
             Restrict access with a NetworkPolicy",
            ports.join(", ")
        )
    })
}

fn redirected_dns(service: &ServiceView) -> Option<String> {
    service.spec.ports.iter().find(|port| port.port == 53 && port.protocol == "UDP")?;
    Some(format!(
        "spec.ports: by default, sidecars send all queries for 53/UDP to the name server of their Pod. \
         Annotate the callers of this Service with traffic.kuma.io/exclude-outbound-ips: {:?}",
        service.spec.addresses().next()?
    ))
}

fn ignored_annotation(service: &ServiceView) -> Option<String> {
    service.metadata.annotations.iter().find_map(|(key, value)| {
        let number = key.strip_suffix(ANNOTATION_SUFFIX)?;
        let port = service.spec.ports.iter().take(PORTS_MAX).find(|it| it.is_tcp() && it.port.to_string() == number);
        let remedy = match (port, known_protocol(value)) {
            (None, _) => "start it with a TCP port of the Service, not with a targetPort",
            (_, None) => "set it to http, http2, grpc or tcp",
            (Some(port), Some(protocol)) if protocol == protocol_of(service, port) => return None,
            (Some(_), Some(_)) => "appProtocol takes precedence, so remove one of them",
        };
        Some(format!("annotation {key} has no effect: {remedy}"))
    })
}

/// A port without a protocol conflicts with none, as in the headless Service beside a regular one.
fn conflicting_protocols(service: &ServiceView, facts: &ServiceWarningFacts<'_>) -> Option<String> {
    let protocols = |service: &ServiceView| -> Vec<(u16, Protocol)> {
        let has_protocol = |port| declared(service, port).count() > 0 || protocol_of(service, port).is_http();
        let ports = proxied_ports(service, facts).into_iter().filter(|(port, _)| has_protocol(port));
        ports.map(|(port, target)| (target, protocol_of(service, port).to_service_protocol())).collect()
    };
    let on_the_wire = |protocol| if protocol == Protocol::Grpc { Protocol::Http2 } else { protocol };
    let own = BTreeMap::from_iter(protocols(service));
    let pod = facts.pod?;
    let others = facts.services.iter().filter(|other| other.selects(&pod.metadata.labels, &[]) && !other.is_ignored());
    let all = others.flat_map(|other| protocols(other).into_iter().map(|found| (&other.metadata.name, found)));
    let conflicts = all.filter_map(|(name, (target, theirs))| {
        let ours = own.get(&target).filter(|ours| on_the_wire(**ours) != on_the_wire(theirs))?;
        Some(format!(
            "spec.ports[].appProtocol: port {target} of the Pods is {ours} here, and {theirs} in the Service {name}. \
             Sidecars use the first of grpc, http2, http and tcp for both. Give both the same protocol, or tcp if the port \
             serves several"
        ))
    });
    conflicts.min()
}
