//! Generates a Workload for each workload name in the Dataplanes of machines.

use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::workload::{Workload, WorkloadProxies, WorkloadStatus};
use model::names::dns_1035_label;
use model::registry::{DATAPLANE, MESH, WORKLOAD};
use model::{Key, Labels, Resource, Spec};

use model::kri::display_name;
use model::labels::{ENV, MANAGED_BY, MESH as MESH_LABEL, NAMESPACE, WORKLOAD as WORKLOAD_LABEL, ZONE};

use super::pass::Pass;
use super::services::count_pacer::CountPacer;
use super::settings::ControllerSettings;

const GENERATOR: &str = "workload-generator";

/// Creates missing Workloads, and deletes those without dataplanes.
pub fn reconcile(pass: &mut Pass, settings: &ControllerSettings) {
    for (mesh, name) in pass.work_set().workloads.clone() {
        // The workload of a Pod can have any name, also that of another Workload with its namespace.
        if settings.kubernetes && model::crd::has_namespace(&name) {
            continue;
        }
        let machines = pass.index().dataplanes(&mesh, &settings.select_machines(&name));
        let is_named = dns_1035_label(&name).is_empty() && !machines.is_empty();
        let key = Key { kind: WORKLOAD, mesh, name: name.as_str().into() };
        match pass.state().get(&key).map(|existing| existing.is_local()) {
            Some(true) if !is_named => pass.delete(&key),
            None if is_named => create(pass, key, settings),
            Some(_) | None => {}
        }
    }
}

fn create(pass: &mut Pass, key: Key, settings: &ControllerSettings) {
    let labels: Labels =
        [(MESH_LABEL, &*key.mesh), (MANAGED_BY, GENERATOR), (ENV, "universal"), (ZONE, settings.zone.as_str())]
            .map(|(label, value)| (label.to_owned(), value.to_owned()))
            .into();
    match Spec::from_typed(Workload {}) {
        Ok(spec) => {
            let owner = Key::global(MESH, &key.mesh);
            pass.put(key, labels, spec, Some(owner));
        }
        Err(error) => pass.report_error(format!("{key}: {error}")),
    }
}

/// The dataplanes of a workload. Each namespace has its own workloads, and so have the machines.
fn list_dataplanes(pass: &Pass, workload: &Resource) -> Vec<Arc<Resource>> {
    let mesh = &workload.key.mesh;
    let names = pass.index().dataplanes(mesh, &[(WORKLOAD_LABEL.to_owned(), display_name(workload).to_owned())].into());
    let key = |name: &Arc<str>| Key { kind: DATAPLANE, mesh: Arc::clone(mesh), name: Arc::clone(name) };
    let dataplanes = names.iter().filter_map(|name| pass.state().get(&key(name)));
    dataplanes.filter(|dataplane| dataplane.label(NAMESPACE) == workload.label(NAMESPACE)).cloned().collect()
}

/// Updates the number of dataplanes in the status of local Workloads.
pub fn reconcile_status(pass: &mut Pass, pacer: &mut CountPacer) {
    for key in pass.work_set().counts.clone() {
        let Some(workload) = pass.state().get(&key).filter(|w| w.is_local()).cloned() else { continue };
        let mut counts = WorkloadProxies::default();
        for dataplane in &list_dataplanes(pass, &workload) {
            let ready = dataplane.spec::<Dataplane>().is_some_and(|d| d.inbounds().iter().any(|i| i.is_ready()));
            counts.total += 1;
            counts.connected += u32::from(pass.state().is_proxy_online(&dataplane.key));
            counts.healthy += u32::from(ready && Presence::from_dataplane(dataplane) == Presence::Serving);
        }
        let stored = workload.status::<WorkloadStatus>().map(|status| &status.dataplane_proxies);
        if stored.is_none_or(|stored| *stored != counts && pacer.allows_write(pass, &key)) {
            pass.put_status(&workload.key, WorkloadStatus { dataplane_proxies: counts });
        }
    }
}
