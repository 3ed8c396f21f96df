//! Generates a MeshService for each workload that runs on machines.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::kinds::dataplane::{Dataplane, Inbound};
use model::kinds::int_or_string::IntOrString;
use model::kinds::mesh_service::{
    GENERATOR, MeshService, MeshServicePort, MeshServiceSelector, MeshServiceStatus, ProtocolChange, ServiceEndpoints,
    is_generated,
};
use model::kinds::protocol::Protocol;
use model::kinds::selector::LabelSelector;
use model::names::is_like_synced;
use model::registry::{DATAPLANE, MESH, MESH_SERVICE};
use model::{Key, Labels, Resource, Spec, Timestamp};
use store::ResourceTimers;

use model::labels::{
    DELETION_GRACE_PERIOD_STARTED_AT as GRACE_LABEL, DISPLAY_NAME, ENV, MANAGED_BY, MESH as MESH_LABEL, ORIGIN, ZONE,
};

use super::super::pass::Pass;
use super::super::selectors::workload;
use super::super::settings::ControllerSettings;
use super::super::stale_insights::after;
use super::routed::RoutedServices;

/// A service that only a route keeps is deleted within this time after the route.
const ROUTE_CHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Creates, updates and deletes generated MeshServices. A service without dataplanes is kept for the
/// grace period, so that its address survives a redeployment.
pub fn reconcile(pass: &mut Pass, settings: &ControllerSettings, timers: &mut ResourceTimers) {
    for (mesh, name) in pass.work_set().workloads.clone() {
        let key = Key { kind: MESH_SERVICE, mesh, name: name.as_str().into() };
        let dataplanes = dataplanes(pass, &key.mesh, &settings.select_machines(&name));
        match pass.state().get(&key).cloned() {
            // A service of this name that was not generated is left alone.
            Some(existing) if !is_generated(&existing) => {}
            Some(existing) if dataplanes.is_empty() => retire(pass, &existing, settings, timers),
            Some(existing) => update(pass, &existing, &dataplanes, settings),
            // A proxy chooses its workload, and could keep the service of another zone out with it.
            None if is_like_synced(&name) && !dataplanes.is_empty() => {
                pass.report_error(format!(
                    "{key} is not generated: its name ends like those of other zones; rename the workload"
                ));
            }
            None => create(pass, key, &name, &dataplanes, settings),
        }
    }
}

/// The dataplanes of a workload that can back a service, oldest first.
fn dataplanes(pass: &Pass, mesh: &Arc<str>, selector: &Labels) -> Vec<Arc<Resource>> {
    let named = pass.index().dataplanes(mesh, selector);
    let key = |name: &Arc<str>| Key { kind: DATAPLANE, mesh: Arc::clone(mesh), name: Arc::clone(name) };
    let mut dataplanes: Vec<_> = named.iter().filter_map(|name| pass.state().get(&key(name)).cloned()).collect();
    dataplanes.retain(|dataplane| {
        let has_inbounds = dataplane.spec::<Dataplane>().is_some_and(|d| !d.inbounds().is_empty());
        has_inbounds && workload(dataplane).is_some()
    });
    dataplanes.sort_by(|a, b| (a.meta.creation_time, &a.key.name).cmp(&(b.meta.creation_time, &b.key.name)));
    dataplanes
}

fn create(pass: &mut Pass, key: Key, name: &str, dataplanes: &[Arc<Resource>], settings: &ControllerSettings) {
    let Some(first) = dataplanes.first() else { return };
    let spec = MeshService {
        selector: MeshServiceSelector {
            dataplane_labels: Some(LabelSelector { match_labels: Some(settings.select_machines(name)) }),
            ..MeshServiceSelector::default()
        },
        ports: ports(first),
        ..MeshService::default()
    };
    let labels = labels(&Labels::new(), &key, dataplanes, settings);
    let owner = Key::global(MESH, &key.mesh);
    write(pass, key, labels, spec, Some(owner));
}

/// Updates ports and labels. State, identities and status are kept: the address of a service must not
/// change when a port does.
fn update(pass: &mut Pass, existing: &Resource, dataplanes: &[Arc<Resource>], settings: &ControllerSettings) {
    let (Some(spec), Some(first)) = (existing.spec::<MeshService>(), dataplanes.first()) else { return };
    let keeps_ports = dataplanes.iter().any(|dataplane| ports(dataplane) == spec.ports);
    let mut wanted_ports = if keeps_ports { spec.ports.clone() } else { ports(first) };
    let protocol_changes = delay_protocols(existing, &mut wanted_ports);
    if ProtocolChange::list(existing).map_or(!protocol_changes.is_empty(), |stored| *stored != protocol_changes) {
        let endpoints = (!protocol_changes.is_empty())
            .then(|| ServiceEndpoints { protocol_changes, ..ServiceEndpoints::default() });
        let stored = existing.status::<MeshServiceStatus>().cloned().unwrap_or_default();
        pass.put_status(&existing.key, MeshServiceStatus { endpoints, ..stored });
    }
    let labels = labels(&existing.meta.labels, &existing.key, dataplanes, settings);
    if labels != existing.meta.labels || wanted_ports != spec.ports {
        let spec = MeshService { ports: wanted_ports, ..spec.clone() };
        write(pass, existing.key.clone(), labels, spec, None);
    }
}

/// Lets the callers of the ports that change between TCP and HTTP use TCP, and returns these changes.
fn delay_protocols(existing: &Resource, wanted: &mut [MeshServicePort]) -> BTreeMap<String, ProtocolChange> {
    let changes = wanted.iter_mut().filter_map(|port| {
        let change = ProtocolChange::find_next(existing, port.port.try_into().ok()?, port.protocol())?;
        port.app_protocol = Protocol::Tcp.to_string();
        Some((port.section_name(), change))
    });
    changes.collect()
}

fn write(pass: &mut Pass, key: Key, labels: Labels, spec: MeshService, owner: Option<Key>) {
    match Spec::from_typed(spec) {
        Ok(spec) => pass.put(key, labels, spec, owner),
        Err(error) => pass.report_error(format!("{key}: {error}")),
    }
}

/// Starts the grace period of a service without dataplanes, or deletes the service when it is over.
fn retire(pass: &mut Pass, service: &Resource, settings: &ControllerSettings, timers: &mut ResourceTimers) {
    let labeled = service.label(GRACE_LABEL).and_then(|text| text.parse::<Timestamp>().ok());
    let started = labeled.unwrap_or_else(|| Timestamp::from_second(pass.system_time().as_second()).unwrap_or_default());
    let end = after(timers.observe(&service.key, started, pass.now()), settings.deletion_grace_period);
    if labeled.is_none() {
        let mut labels = service.meta.labels.clone();
        labels.insert(GRACE_LABEL.to_owned(), started.to_string());
        pass.put(service.key.clone(), labels, service.spec.clone(), None);
    } else if end <= pass.now() {
        if !RoutedServices::read(pass.state(), &service.key.mesh).has(&service.key.name) {
            return pass.delete(&service.key);
        }
        return pass.wake_at(after(pass.now(), ROUTE_CHECK_INTERVAL));
    }
    pass.wake_at(end);
}

/// One port for each inbound, in order.
fn ports(dataplane: &Resource) -> Vec<MeshServicePort> {
    let inbounds = dataplane.spec::<Dataplane>().map_or(&[][..], Dataplane::inbounds);
    inbounds.iter().filter_map(port).collect()
}

fn port(inbound: &Inbound) -> Option<MeshServicePort> {
    let number = i32::try_from(inbound.port).ok()?;
    Some(MeshServicePort {
        name: Some(inbound.section_name()),
        port: number,
        target_port: Some(IntOrString::Int(number)),
        app_protocol: inbound.parsed_protocol().to_service_protocol().as_str().to_owned(),
    })
}

fn labels(existing: &Labels, key: &Key, dataplanes: &[Arc<Resource>], settings: &ControllerSettings) -> Labels {
    let mut labels = match &settings.label_propagation {
        None => existing.clone(),
        Some(propagation) => super::label_propagation::propagate(existing, dataplanes, propagation),
    };
    labels.remove(GRACE_LABEL);
    labels.extend(generated_labels(key, GENERATOR, settings));
    labels
}

/// The labels of a resource that `generator` has made in this zone.
pub(super) fn generated_labels(key: &Key, generator: &str, settings: &ControllerSettings) -> Labels {
    [
        (MESH_LABEL, &*key.mesh),
        (DISPLAY_NAME, &*key.name),
        (MANAGED_BY, generator),
        (ENV, "universal"),
        (ZONE, settings.zone.as_str()),
        (ORIGIN, "zone"),
    ]
    .map(|(label, value)| (label.to_owned(), value.to_owned()))
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_port_has_a_protocol_that_a_user_could_write() {
        for (of_inbound, of_port) in [("HTTP2", "http2"), ("tls", "tcp"), ("mysql", "tcp"), ("", "tcp")] {
            let inbound = Inbound { port: 80, protocol: of_inbound.to_owned(), ..Inbound::default() };
            assert_eq!(port(&inbound).unwrap().app_protocol, of_port);
        }
    }
}
