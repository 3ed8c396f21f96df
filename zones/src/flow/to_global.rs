//! Decides which resources a zone sends to its global control plane, and builds their copies.

use std::sync::Arc;

use model::kinds::mesh_service::{MeshService, MeshServiceStatus};
use model::kri::display_name;
use model::labels::{CAPACITY, DELETION_GRACE_PERIOD_STARTED_AT, ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE, ZONE};
use model::{Key, Resource, Spec};

use super::copy_name::copy_name;
use super::direction::{Direction, flows};
use super::gateways::is_for_gateway;
use super::origin::is_sync_disabled;
use super::resource_copy::ResourceCopy;

/// The zone that sends resources, with the settings that affect its copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneIdentity {
    pub name: Arc<str>,
    /// Labels with one of these prefixes are omitted from the copies (`multizone.zone.kds.labels.skipPrefixes`).
    pub skipped_labels: Arc<[String]>,
    /// Whether gateways and their policies are sent. False if the global control plane runs Kuma, which has no gateways.
    pub sends_gateways: bool,
}

impl ZoneIdentity {
    /// Creates the identity of a zone that sends all labels and its gateways.
    pub fn new(name: &str) -> Self {
        Self { name: name.into(), skipped_labels: Arc::new([]), sends_gateways: true }
    }
}

/// Builds the copy of a resource for the global control plane. Returns `None` if the resource is not sent.
pub fn to_global(resource: &Resource, zone: &ZoneIdentity) -> Option<ResourceCopy> {
    let key = &resource.key;
    let kind = resource.key.kind;
    let is_local = matches!(resource.label(ORIGIN), None | Some(ORIGIN_ZONE));
    if !flows(kind, Direction::ToGlobal)
        || !is_local
        || is_sync_disabled(resource)
        || !zone.sends_gateways && is_for_gateway(resource)
    {
        return None;
    }
    let mut labels = resource.meta.labels.clone();
    labels.remove(DELETION_GRACE_PERIOD_STARTED_AT);
    labels.retain(|label, _| !zone.skipped_labels.iter().any(|prefix| label.starts_with(prefix.as_str())));
    labels.insert(ORIGIN.to_owned(), ORIGIN_ZONE.to_owned());
    labels.insert(ZONE.to_owned(), zone.name.to_string());
    let name = copy_name(&key.mesh, &key.name, &mut labels);
    let spec = match resource.spec::<MeshService>().filter(|service| !service.instances_without_sidecar.is_empty()) {
        // Only callers in this zone reach these instances, and Kuma does not know the field.
        Some(service) => {
            Spec::from_typed(MeshService { instances_without_sidecar: Vec::new(), ..service.clone() }).ok()?
        }
        None => resource.spec.clone(),
    };
    // A Service of Kubernetes passes its labels on, so its owner could choose this one.
    labels.remove(CAPACITY);
    let status =
        match resource.status::<MeshServiceStatus>().filter(|it| it.endpoints.is_some() || it.capacity.is_some()) {
            // Endpoints are left out: they change often, and other zones call the zone ingress instead.
            Some(status) => {
                labels.extend(status.published_capacity.map(|capacity| (CAPACITY.to_owned(), capacity.to_label())));
                let public =
                    MeshServiceStatus { endpoints: None, capacity: None, published_capacity: None, ..status.clone() };
                Spec::from_typed(public).ok()
            }
            None => resource.status.clone().filter(|_| kind.has_status),
        };
    Some(ResourceCopy { key: Key::new(kind, &key.mesh, &name), labels, spec, status })
}

/// Given a resource in the zone's store, returns the name of that resource on the global control plane.
pub fn name_at_global(resource: &Resource, zone: &str) -> String {
    let key = &resource.key;
    if key.kind.skip_kds_hash {
        return key.name.to_string();
    }
    match (resource.label(ORIGIN), resource.label(ZONE)) {
        (Some(ORIGIN_GLOBAL), None) => display_name(resource).to_owned(),
        // A copy that originates in another zone has the same name here as on the global control plane.
        (Some(ORIGIN_GLOBAL), Some(_)) => key.name.to_string(),
        _ => {
            let mut labels = resource.meta.labels.clone();
            labels.insert(ZONE.to_owned(), zone.to_owned());
            copy_name(&key.mesh, &key.name, &mut labels)
        }
    }
}
