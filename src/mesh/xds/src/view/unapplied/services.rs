//! Finds services that cannot be called.

use std::collections::BTreeSet;

use model::UnappliedReason::{
    HostnameSkipped, InvalidResource, MissingSecret, NoHostname, NoMatch, NoVirtualAddress, NoZoneEgress,
    ZoneUnreachable,
};
use model::kinds::conditions::ConditionStatus;
use model::kinds::destination::HostnameGeneratorStatus;
use model::kinds::mesh_external_service::MeshExternalServiceStatus;
use model::kinds::mesh_multi_zone_service::MeshMultiZoneServiceStatus;
use model::kinds::mesh_service::MeshServiceStatus;
use model::{Resource, Unapplied, sni};

use crate::view::endpoints::secrets_of;
use crate::view::vips::is_headless;
use crate::view::{Destination, Details, MeshView};

pub(super) fn check(view: &MeshView, found: &mut Vec<Unapplied>) {
    let mut zones = BTreeSet::new();
    for service in view.destinations() {
        found.extend(missing_hostname(view, service));
        let mut report = |reason, message: &str| found.push(Unapplied::new(&service.key, reason, message));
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
                if view.zone_egresses.iter().all(|egress| egress.spiffe_id.is_none())
                    && view.dataplanes().next().is_some()
                {
                    report(NoZoneEgress, "it cannot be called: the mesh has no ready zone egress with an identity");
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

fn missing_hostname(view: &MeshView, service: &Destination) -> Option<Unapplied> {
    generators(view.resource(&service.key)?)?.iter().find_map(|generator| {
        let failed = generator.conditions.iter().find(|condition| condition.status == ConditionStatus::False)?;
        let message = format!("HostnameGenerator {}: {}", generator.hostname_generator_ref.core_name, failed.message);
        let reason = if service.hostnames.is_empty() { NoHostname } else { HostnameSkipped };
        Some(Unapplied::new(&service.key, reason, message))
    })
}

fn generators(service: &Resource) -> Option<&Vec<HostnameGeneratorStatus>> {
    (service.status::<MeshServiceStatus>().map(|status| &status.hostname_generators))
        .or_else(|| service.status::<MeshExternalServiceStatus>().map(|status| &status.hostname_generators))
        .or_else(|| service.status::<MeshMultiZoneServiceStatus>().map(|status| &status.hostname_generators))
}
