//! Finds services that cannot be called.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::FaultReason::{
    HostnameSkipped, InvalidResource, MissingSecret, MissingTrust, NoHostname, NoMatch, NoVirtualAddress, NoZoneEgress,
    OfflineEndpoints, ZoneUnreachable,
};
use model::kinds::conditions::ConditionStatus;
use model::kinds::dataplane::Dataplane;
use model::kinds::destination::HostnameGeneratorStatus;
use model::kinds::mesh_external_service::MeshExternalServiceStatus;
use model::kinds::mesh_identity::{MeshIdentity, Provider};
use model::kinds::mesh_multi_zone_service::MeshMultiZoneServiceStatus;
use model::kinds::mesh_service::{EndpointState, MeshService, MeshServiceStatus, ProtocolChange, is_generated};
use model::kinds::mesh_trust::rollout::TRUST_ZONES;
use model::labels::GATEWAY;
use model::spiffe::SpiffeId;
use model::{Fault, Resource, sni};

use crate::protocol::Protocol;
use crate::view::endpoints::{ServiceInstances, find_listed_instance, secrets_of};
use crate::view::vips::is_headless;
use crate::view::{DataplaneEntry, Destination, Details, MeshView};

pub(super) fn check(view: &MeshView, services: &[&Arc<Destination>], found: &mut Vec<Fault>) {
    let mut zones = BTreeSet::new();
    let mut untrusted = BTreeSet::new();
    for service in services {
        found.extend(missing_hostname(view, service));
        found.extend(missing_trust(view, service).filter(|_| untrusted.insert(&service.kri.zone)));
        found.extend(instance_with_other_ports(view, service));
        found.extend(instance_without_http(view, service));
        found.extend(pod_without_inbound(view, service));
        found.extend(offline_endpoints(view, service));
        let mut report = |reason, message: &str| found.push(Fault::new(&service.key, reason, message));
        // A headless service has the address of its Pod, while that runs.
        if service.vips.is_empty() && !is_headless(service) {
            report(NoVirtualAddress, "it has no virtual address; if its range is full, enlarge it (ipam.*.cidr)");
        }
        if !view.identities.is_empty()
            && let Some(error) = service.ports.iter().find_map(|port| sni::server_name(&service.port_kri(port)).err())
        {
            report(InvalidResource, &format!("it cannot be called with mTLS; rename it or its port: {error}"));
        }
        match &service.details {
            Details::External(spec) => {
                for (name, _) in secrets_of(spec).filter(|(name, takes)| view.secret_material(name, *takes).is_none()) {
                    report(MissingSecret, &format!("spec.tls: the Secret {name:?} does not exist or cannot be used"));
                }
                let has_egress = view.zone_egresses.iter().any(|egress| !egress.spiffe_ids.is_empty());
                let routes = view.policies.routes_to(&service.labels).filter(|route| route.spec.is_gateway_route);
                let indirect =
                    routes.filter_map(|route| route.spec.target_ref.label(GATEWAY)).find(|it| !spec.is_direct_for(it));
                match indirect {
                    _ if has_egress || view.dataplanes().next().is_none() => {}
                    Some(gateway) => report(
                        NoZoneEgress,
                        &format!(
                            "the gateway {gateway} cannot call it: add the gateway to spec.directGateways, or run a zone egress"
                        ),
                    ),
                    None if spec.direct_gateways.is_empty() => {
                        report(NoZoneEgress, "it cannot be called: the mesh has no ready zone egress with an identity");
                    }
                    None => {}
                }
            }
            Details::MultiZone(members) if members.is_empty() => {
                report(NoMatch, "spec.selector matches no MeshService")
            }
            Details::Service { .. } if !service.is_local && zones.insert(&service.kri.zone) => {
                let zone = &service.kri.zone;
                if !zone.is_empty() && (view.identities.is_empty() || !view.zone_addresses.contains_key(zone)) {
                    let needs = "that needs a MeshIdentity, and a zone ingress with a MeshZoneAddress there";
                    report(ZoneUnreachable, &format!("no service of zone {zone} can be called: {needs}"));
                }
            }
            Details::MultiZone(_) | Details::Service { .. } => {}
        }
    }
}

/// A generated service has the ports of only one of its instances.
fn instance_with_other_ports(view: &MeshView, service: &Destination) -> Option<Fault> {
    let Details::Service { selector, .. } = &service.details else { return None };
    let resource = view.resources.get(&service.key).filter(|it| is_generated(it))?;
    let ports: Vec<_> = resource.spec::<MeshService>()?.ports.iter().map(|port| i64::from(port.port)).collect();
    let instance = view.selected_dataplanes(selector).into_iter().find(|instance| {
        let inbounds = instance.spec.inbounds();
        !inbounds.is_empty() && !inbounds.iter().any(|inbound| ports.contains(&inbound.port.into()))
    })?;
    let message = format!(
        "the instance {:?} gets no calls, because it has none of the ports {ports:?}; give all instances of a workload \
         the same inbound port (--port of kuma-dp join)",
        instance.name()
    );
    Some(Fault::new(&service.key, NoMatch, message))
}

/// Such an inbound gets HTTP from its service, whatever its application speaks.
fn instance_without_http(view: &MeshView, service: &Destination) -> Option<Fault> {
    let Details::Service { selector, .. } = &service.details else { return None };
    view.resources.get(&service.key).filter(|it| is_generated(it) && ProtocolChange::list(it).is_none())?;
    service.ports.iter().find(|port| port.protocol == Protocol::Http)?;
    let is_overridden = |instance: &&Arc<DataplaneEntry>| {
        instance.resource.spec::<Dataplane>().is_some_and(|declared| declared.inbounds() != instance.spec.inbounds())
    };
    let instance = view.selected_dataplanes(selector).into_iter().find(is_overridden)?;
    let message = format!(
        "the instance {:?} declares the protocol tcp for a port that is HTTP in its service, so its proxy uses HTTP; give all \
         instances of a workload the same protocol (--protocol of kuma-dp join)",
        instance.name()
    );
    Some(Fault::new(&service.key, InvalidResource, message))
}

/// Reports a Pod that Kubernetes would call, and the mesh cannot. Headless services also list Pods that are still starting.
fn pod_without_inbound(view: &MeshView, service: &Destination) -> Option<Fault> {
    let listed = ServiceInstances::new(view, service).listed.filter(|_| !is_headless(service))?;
    let ready = listed.pods.iter().filter(|pod| pod.state == EndpointState::Ready && !pod.without_sidecar);
    let mut ports = ready.flat_map(|pod| pod.ports.values().map(move |port| (pod, *port)));
    let (pod, port) = ports.find(|(pod, port)| find_listed_instance(&view.dataplanes, pod, *port).is_none())?;
    let message = format!(
        "the ready Pod {:?} gets no calls, because it has no Dataplane with the port {port} in this mesh; see the events of \
         the Pod, and its label kuma.io/mesh",
        pod.name
    );
    Some(Fault::new(&service.key, NoMatch, message))
}

fn offline_endpoints(view: &MeshView, service: &Destination) -> Option<Fault> {
    let instances = service.is_local.then(|| ServiceInstances::new(view, service))?;
    let called = service.ports.iter().flat_map(|port| instances.called_instances(port)).map(|(entry, _)| entry);
    let offline: BTreeSet<_> =
        called.filter(|it| it.presence().offline_since().is_some()).map(|it| it.name()).collect();
    let count = offline.len();
    let first = offline.first()?;
    let message = format!(
        "offline instances may still get calls ({count}, such as {first:?}), because too few others are online; \
         reconnect them, or delete their Dataplanes if the machines are gone"
    );
    Some(Fault::new(&service.key, OfflineEndpoints, message))
}

/// Reports a service behind the ingress of another zone if none of its trust domains is trusted here.
fn missing_trust(view: &MeshView, service: &Destination) -> Option<Fault> {
    let (Details::Service { spiffe_ids, .. }, zone) = (&service.details, &service.kri.zone) else { return None };
    // Proxies that use SPIRE get their CAs from it.
    let mut providers = view.identities().filter_map(|identity| identity.spec::<MeshIdentity>()?.provider.as_ref());
    if service.is_local || !view.zone_addresses.contains_key(zone) || !providers.any(Provider::has_ca) {
        return None;
    }
    let ids = || spiffe_ids.iter().filter_map(|id| SpiffeId::parse(id).ok());
    let id = ids().next().filter(|_| !ids().any(|id| view.trusted_cas.contains_key(id.trust_domain())))?;
    let message = format!(
        "calls to zone {zone} fail, because no MeshTrust has the trust domain {}: on the global control plane, give the Mesh the \
         label `{TRUST_ZONES}: enabled`, and run kumactl check",
        id.trust_domain()
    );
    Some(Fault::new(&service.key, MissingTrust, message))
}

fn missing_hostname(view: &MeshView, service: &Destination) -> Option<Fault> {
    generators(view.resource(&service.key)?)?.iter().find_map(|generator| {
        let failed = generator.conditions.iter().find(|condition| condition.status == ConditionStatus::False)?;
        let message = format!("HostnameGenerator {}: {}", generator.hostname_generator_ref.core_name, failed.message);
        let reason = if service.hostnames.is_empty() { NoHostname } else { HostnameSkipped };
        Some(Fault::new(&service.key, reason, message))
    })
}

fn generators(service: &Resource) -> Option<&Vec<HostnameGeneratorStatus>> {
    (service.status::<MeshServiceStatus>().map(|status| &status.hostname_generators))
        .or_else(|| service.status::<MeshExternalServiceStatus>().map(|status| &status.hostname_generators))
        .or_else(|| service.status::<MeshMultiZoneServiceStatus>().map(|status| &status.hostname_generators))
}
