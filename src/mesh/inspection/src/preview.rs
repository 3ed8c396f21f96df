//! The effects of a draft in one zone: what the controllers derive, and what changes for proxies.
//!
//! The node metadata of all proxies is in their insights, so one replica answers for those of all replicas.

use std::collections::BTreeSet;

use answers::preview::{MeshComparison, compare};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH, MESH_TRUST};
use model::{Change, KdsFlags, Key, Resource, Timestamp, UnappliedReason};
use store::{DraftState, GuardFailure, State};
use xds::MeshView;
use zones::flow::{ZoneIdentity, ZonePeer, to_global, to_zone};
use zones::link::{ProposedCopies, RefusedResource};

use super::report::{MeshPreview, ZoneEffects};
use crate::control_plane::{NamedResource, UnappliedStatus};
use crate::inspect::config::metadata_of;
use crate::inspect::dataplane_view::mesh_view;
use crate::settings::ApiState;
use crate::zones::zone_answers::{GlobalNames, NameAtGlobal};

/// Why the effects are unknown.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EffectsError {
    #[error(transparent)]
    Write(#[from] GuardFailure),
    #[error(transparent)]
    Decode(#[from] xds::json::JsonError),
}

/// Adds the writes of the controllers to a draft, and compares the proxies of this zone. Call it on a blocking thread.
pub(super) fn of_draft(api: &ApiState, draft: &mut DraftState) -> Result<ZoneEffects, EffectsError> {
    let mut effects = ZoneEffects::default();
    if let Some(settings) = &api.preview.controllers
        && !controllers::forecast(draft, settings)?
    {
        effects.not_covered.push("some derived resources: preview fewer MeshIdentities at a time".to_owned());
    }
    let Some(zone) = api.settings.zone() else { return Ok(effects) };
    let mut changes = draft.changes();
    if api.settings.is_federated_zone() {
        let kinds: BTreeSet<_> =
            changes.iter().filter(|it| reaches_other_zones(it, zone)).map(|it| it.key.kind).collect();
        effects.not_covered.extend(kinds.iter().map(|kind| format!("the effect of a changed {kind} on other zones")));
    }
    changes.retain(|change| {
        let Some(host) = change.after.as_deref().and_then(actors::host_name_of) else { return true };
        effects.not_covered.push(format!("the effect of {}: the host name {host} is not resolved", change.key));
        false
    });
    let meshes: BTreeSet<_> =
        changes.iter().map(|Change { key, .. }| if key.kind == MESH { &key.name } else { &key.mesh }).collect();
    for mesh in meshes {
        if changes.iter().any(|change| MeshView::holds(mesh, &change.key)) {
            add_mesh(api, draft.base(), mesh, &changes, &mut effects)?;
        }
    }
    Ok(effects)
}

fn add_mesh(
    api: &ApiState,
    state: &State,
    mesh: &str,
    changes: &[Change],
    effects: &mut ZoneEffects,
) -> Result<(), EffectsError> {
    let metadata = |name: &str| metadata_of(state, &Key::new(DATAPLANE, mesh, name)).unwrap_or_default();
    let MeshComparison { effect, unapplied, distrusted } = compare(&mesh_view(api, state, mesh), changes, metadata)?;
    for (item, proxy) in unapplied {
        let status = UnappliedStatus::from(&item);
        let list = if item.reason.is_warning() { &mut effects.warnings } else { &mut effects.unapplied };
        list.push(UnappliedStatus { dataplane: proxy.unwrap_or(status.dataplane), ..status });
    }
    let failing =
        distrusted.iter().map(|domain| format!("calls that fail because a CA of {domain} is no longer trusted"));
    effects.not_covered.extend(failing);
    let is_online =
        |name: &str| state.spec(&Key::new(DATAPLANE_INSIGHT, mesh, name)).is_some_and(DataplaneInsight::is_online);
    let offline_proxies = effect.changed_proxies.iter().filter(|name| !is_online(name)).count();
    effects.meshes.push(MeshPreview { zone: String::new(), mesh: mesh.to_owned(), offline_proxies, effect });
    Ok(())
}

/// Whether the global control plane would pass a change of this zone on to others.
fn reaches_other_zones(change: &Change, zone: &str) -> bool {
    let kind = change.key.kind;
    let in_other_zone = |resource: Option<&Resource>| {
        let copy = to_global(resource?, &ZoneIdentity::new(zone))?;
        if kind == MESH_TRUST {
            return Some(copy);
        }
        let meta = model::Meta { labels: copy.labels, ..resource?.meta.clone() };
        to_zone(&Resource { key: copy.key, meta, spec: copy.spec, status: copy.status }, &ZonePeer::new(""))
    };
    (kind == MESH_TRUST || kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES))
        && in_other_zone(change.before.as_deref()) != in_other_zone(change.after.as_deref())
}

/// The effects in this zone of writes at its global control plane.
pub(crate) fn of_copies(
    api: &ApiState,
    copies: ProposedCopies,
    name_at_global: &NameAtGlobal,
) -> Result<ZoneEffects, EffectsError> {
    let mut draft = DraftState::new(api.store.snapshot(), Timestamp::now());
    let (txn, refused) = copies.receive(draft.base(), api.store.namespace_of_copies());
    draft.apply(&txn)?;
    let mut effects = of_draft(api, &mut draft)?;
    let names = GlobalNames { state: draft.state(), name_at_global };
    for item in effects.unapplied.iter_mut().chain(&mut effects.warnings) {
        *item = names.replace_item(std::mem::take(item));
    }
    effects.unapplied.extend(refused.into_iter().map(|RefusedResource { kind, mesh, name, reason }| UnappliedStatus {
        origins: vec![NamedResource { kind, mesh: mesh.clone(), name }],
        mesh,
        reason: UnappliedReason::RefusedByZoneSync,
        message: format!("the zone would refuse it: {reason}"),
        ..UnappliedStatus::default()
    }));
    Ok(effects)
}
