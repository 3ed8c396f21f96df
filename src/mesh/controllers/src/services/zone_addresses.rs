//! Generates a MeshZoneAddress for each zone ingress listener of a Universal zone that has an advertised address.

use std::collections::BTreeMap;

use model::kinds::dataplane::{Dataplane, ListenerState, Presence, select_endpoints};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::{ENABLED, LISTENER_ZONE_INGRESS, MANAGED_BY};
use model::registry::{DATAPLANE, MESH, MESH_ZONE_ADDRESS};
use model::{Key, Resource, Spec, names};

use super::super::pass::Pass;
use super::super::settings::ControllerSettings;
use super::mesh_services::generated_labels;

const GENERATOR: &str = "zone-address-generator";

/// Creates, updates and deletes generated MeshZoneAddresses. Those of users and of other zones are left alone.
pub fn reconcile(pass: &mut Pass, settings: &ControllerSettings) {
    for mesh in pass.work_set().zone_addresses.clone() {
        let wanted = advertised(pass, &mesh);
        for existing in pass.in_mesh(MESH_ZONE_ADDRESS, &mesh) {
            if is_generated(&existing) && !wanted.contains_key(&existing.key) {
                pass.delete(&existing.key);
            }
        }
        for (key, address) in wanted {
            let labels = generated_labels(&key, GENERATOR, settings);
            match (pass.state().get(&key), Spec::from_typed(address)) {
                (Some(existing), _) if !is_generated(existing) => {
                    pass.report_error(format!("{key} is not generated, because a user has written one with this name"));
                }
                (Some(existing), Ok(spec)) if existing.spec == spec && existing.meta.labels == labels => {}
                (_, Ok(spec)) => pass.put(key, labels, spec, Some(Key::global(MESH, &mesh))),
                (_, Err(error)) => pass.report_error(format!("{key}: {error}")),
            }
        }
    }
}

fn is_generated(address: &Resource) -> bool {
    address.is_local() && address.label(MANAGED_BY) == Some(GENERATOR)
}

/// The addresses of the ingresses that take calls. They are selected like the endpoints of a service, so the last one
/// stays when it loses its control plane.
fn advertised(pass: &Pass, mesh: &str) -> BTreeMap<Key, MeshZoneAddress> {
    let ingresses = pass.index().dataplanes(mesh, &[(LISTENER_ZONE_INGRESS.to_owned(), ENABLED.to_owned())].into());
    let mut found = Vec::new();
    for ingress in ingresses.iter().filter_map(|name| pass.state().get(&Key::new(DATAPLANE, mesh, name))) {
        for (index, listener) in ingress.spec::<Dataplane>().into_iter().flat_map(Dataplane::listeners).enumerate() {
            if let (Some(address), ListenerState::Ready) = (&listener.advertised, listener.state) {
                let key = Key::new(MESH_ZONE_ADDRESS, mesh, &name(&ingress.key.name, index));
                found.push((Presence::from_dataplane(ingress), key, address.clone()));
            }
        }
    }
    select_endpoints(found, |(presence, ..)| *presence).into_iter().map(|(_, key, address)| (key, address)).collect()
}

/// The suffix keeps a proxy from taking the name of another zone's resource.
fn name(dataplane: &str, listener: usize) -> String {
    let name = format!("{dataplane}-listener-{listener}");
    if name.len() <= names::DISPLAY_NAME_LEN_MAX {
        return name;
    }
    format!("{}-listener-{listener}", names::synced_name("", "ingress", &[dataplane]))
}
