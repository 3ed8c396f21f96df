//! Removes the meshes that a user may not see from reports about the whole control plane.

use api_types::checks::CheckCode;
use api_types::{NamedResource, PropagationTotal, UnappliedList, UnappliedStatus, ZoneSummaries};
use model::registry::{DATAPLANE, MESH, grants_access};
use rbac::MeshFilter;
use store::State;

/// Keeps the faults of these meshes, and those of the control plane.
pub fn restrict_faults(list: &mut UnappliedList, meshes: &MeshFilter) {
    restrict_items(&mut list.items, meshes);
    restrict_items(&mut list.warnings, meshes);
    list.total = list.items.len();
}

/// Keeps the refused resources of these meshes.
pub fn restrict_zones(zones: &mut ZoneSummaries, meshes: &MeshFilter) {
    for vitals in zones.items.iter_mut().filter_map(|zone| zone.vitals.as_mut()) {
        vitals.refused_by_zone.retain(|it| meshes.contains(find_mesh(&it.resource)));
        vitals.refused_by_global.retain(|it| meshes.contains(find_mesh(&it.resource)));
    }
}

/// Keeps the proxies and faults of these meshes. The caller decides again whether the report is complete.
pub fn restrict_propagation(total: &mut PropagationTotal, meshes: &MeshFilter, state: &State) {
    let MeshFilter::Only(names) = meshes else { return };
    let PropagationTotal { propagation, impact, refused_by_zones, .. } = total;
    let hidden = propagation.acknowledged_by.extract_if(.., |it| !names.contains(&it.mesh));
    let acknowledged: usize = hidden.map(|it| it.altered.len() + it.undetermined.len()).sum();
    let pending = propagation.pending.extract_if(.., |it| !names.contains(&it.mesh)).count();
    let rejected = propagation.rejected.extract_if(.., |it| !names.contains(&it.mesh)).count();
    propagation.acknowledged = propagation.acknowledged.saturating_sub(acknowledged);
    propagation.concerned = propagation.concerned.saturating_sub(acknowledged + pending + rejected);
    refused_by_zones.retain(|it| names.contains(find_mesh(&it.refusal.resource)));
    impact.offline.retain(|it| names.contains(&it.mesh));
    impact.lost.retain(|it| names.contains(&it.mesh));
    impact.disconnected_pods.retain(|it| names.contains(&it.mesh));
    impact.outages.offline_meshes.retain(|it| names.contains(&it.mesh));
    impact.outages.unavailable_services.retain(|it| names.contains(&it.mesh));
    let proxies: usize = names.iter().map(|mesh| state.in_mesh(DATAPLANE, mesh).count()).sum();
    impact.online = impact.online.min(proxies.saturating_sub(impact.offline.len()));
    restrict_items(&mut impact.unapplied, meshes);
    restrict_items(&mut impact.warnings, meshes);
}

fn restrict_items<C>(items: &mut C, meshes: &MeshFilter)
where
    C: Default + IntoIterator<Item = UnappliedStatus> + FromIterator<UnappliedStatus>,
{
    *items = std::mem::take(items).into_iter().filter_map(|item| restrict_item(item, meshes)).collect();
}

/// A fault outside meshes can break any of them, so it stays. Its details can name any of them, so they go.
fn restrict_item(item: UnappliedStatus, meshes: &MeshFilter) -> Option<UnappliedStatus> {
    let mesh = item.origins.first().filter(|_| item.mesh.is_empty()).map_or(&*item.mesh, find_mesh);
    if meshes.contains(mesh) {
        return Some(item);
    }
    let is_about_roles = item.origins.iter().filter_map(NamedResource::key).any(|key| grants_access(key.kind));
    if !mesh.is_empty() || is_about_roles {
        return None;
    }
    let message = format!("{}; an administrator sees the details", CheckCode::from(item.reason).meaning);
    Some(UnappliedStatus {
        zone: item.zone,
        reason: item.reason,
        since: item.since,
        message,
        ..UnappliedStatus::default()
    })
}

fn find_mesh(resource: &NamedResource) -> &str {
    if resource.kind == MESH.name { &resource.name } else { &resource.mesh }
}
