//! The effects of a draft in one zone: what the controllers derive, and what changes for proxies.
//!
//! The node metadata of all proxies is in their insights, so one replica answers for those of all replicas.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use analysis::observed::list_newly_denied;
use analysis::preview::{
    LIMITING_KINDS, MeasuredTraffic, MeshComparison, PreviewDetail, compare, list_exceeded_limits,
    list_limited_services, omit_active_callers, rank_by_rate,
};
use api_types::{MeshEffect, MeshPreview, NamedResource, UnappliedStatus, ZoneEffects};
use controllers::{ControllerSettings, IndexCache};
use model::labels::Site;
use model::registry::{DATAPLANE, MESH, MESH_TRUST};
use model::{Change, FaultReason, KdsFlags, Key, Resource};
use serde::{Deserialize, Serialize};
use status::{CallReader, GlobalNames, Question, run_blocking};
use store::{DraftState, GuardFailure, State, Store};
use xds::MeshView;
use zones::flow::{ZoneIdentity, ZonePeer, to_global, to_zone};
use zones::link::{ProposedCopies, RefusedResource};

use crate::config::read_metadata;
use crate::traffic::collect::TrafficInspector;
use crate::views::MeshViews;

/// `kumactl apply` waits five seconds for a preview, and a warning without rates is better than none.
const RATES_TIMEOUT: Duration = Duration::from_millis(1500);

/// Asks a zone what these changes of its copies would do to its proxies.
#[derive(Debug, Serialize, Deserialize)]
pub struct PreviewQuestion(pub ProposedCopies);

impl Question for PreviewQuestion {
    type Answer = ZoneEffects;
    const NAME: &'static str = "preview";
    /// A zone may have to generate the configuration of all its proxies.
    const TIMEOUT: Duration = Duration::from_secs(20);
}

/// Why the effects are unknown.
#[derive(Debug, thiserror::Error)]
pub enum EffectsError {
    #[error(transparent)]
    Write(#[from] GuardFailure),
    #[error(transparent)]
    Decode(#[from] xds::json::JsonError),
}

/// The effects of a draft that follow from the resources alone. Complete them with [`Previewer::add_measurements`].
#[derive(Default)]
pub struct DraftEffects {
    pub effects: ZoneEffects,
    limited: Vec<LimitedMesh>,
}

/// A mesh in which timeouts or limits change.
struct LimitedMesh {
    /// Before and after.
    views: [Arc<MeshView>; 2],
    /// See [`list_limited_services`].
    services: Option<BTreeSet<String>>,
}

/// Computes the effects of writes in this zone before they are made.
#[derive(Clone)]
pub struct Previewer {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) calls: CallReader,
    pub(crate) views: MeshViews,
    pub(crate) traffic: TrafficInspector,
    /// The settings of the leader's controllers. Without them, previews lack derived resources.
    pub(crate) controllers: Option<ControllerSettings>,
    /// Shared with the controllers while this replica leads.
    pub controller_index: IndexCache,
}

impl Previewer {
    /// Adds the writes of the controllers to a draft, and compares the proxies of this zone.
    ///
    /// # Errors
    /// If a write of the controllers fails, or a generated resource cannot be read.
    pub fn preview_draft(&self, draft: &mut DraftState, detail: PreviewDetail) -> Result<DraftEffects, EffectsError> {
        let DraftEffects { mut effects, mut limited } = DraftEffects::default();
        if let Some(settings) = &self.controllers
            && !controllers::forecast(draft, settings, &self.controller_index)?
        {
            effects.not_covered.push("some derived resources: preview fewer MeshIdentities at a time".to_owned());
        }
        let Some(zone) = self.site.zone() else { return Ok(DraftEffects { effects, limited }) };
        let mut changes = draft.changes();
        if self.site.is_federated_zone() {
            let kinds: BTreeSet<_> =
                changes.iter().filter(|it| reaches_other_zones(it, zone)).map(|it| it.key.kind).collect();
            effects
                .not_covered
                .extend(kinds.iter().map(|kind| format!("the effect of a changed {kind} on other zones")));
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
                let views = self.add_mesh(draft.base(), mesh, &changes, detail, &mut effects)?;
                if changes_limits(&changes) {
                    let services = list_limited_services([&views[0], &views[1]], &changes);
                    limited.push(LimitedMesh { views, services });
                }
            }
        }
        Ok(DraftEffects { effects, limited })
    }

    /// Adds the calls of this zone that exceed a new limit. Then it adds the current rates to all broken calls, and keeps the busiest.
    pub async fn add_measurements(&self, DraftEffects { mut effects, limited }: DraftEffects) -> ZoneEffects {
        for LimitedMesh { views, services } in limited {
            let mesh = Arc::clone(views[0].mesh());
            let measuring = self.traffic.measure_traffic(&mesh, services.as_ref());
            let Ok(traffic) = tokio::time::timeout(RATES_TIMEOUT, measuring).await else {
                effects
                    .not_covered
                    .push("whether calls exceed the new limits: a replica answers too slowly".to_owned());
                continue;
            };
            if let Some(preview) = effects.meshes.iter_mut().find(|it| *it.mesh == *mesh) {
                add_exceeded_limits(&mut preview.effect, views, Arc::new(traffic)).await;
            }
        }
        let deadline = tokio::time::Instant::now() + RATES_TIMEOUT;
        for MeshPreview { mesh, effect, .. } in effects.meshes.iter_mut().filter(|it| it.effect.broken_calls.total > 0)
        {
            let services = effect.broken_calls.items.iter().map(|calls| calls.service_kri.clone()).collect();
            let rates = tokio::time::timeout_at(deadline, self.traffic.collect_call_rates(mesh, services)).await;
            rank_by_rate(&mut effect.broken_calls, rates.ok().flatten().as_ref());
        }
        effects.meshes.iter_mut().for_each(|preview| omit_active_callers(&mut preview.effect));
        effects
    }

    /// Compares a mesh with itself after some changes, including the callers that were seen and would be denied.
    pub(crate) fn compare_mesh(
        &self,
        state: &State,
        view: &MeshView,
        changes: &[Change],
        detail: PreviewDetail,
    ) -> Result<MeshComparison, xds::json::JsonError> {
        let mesh = &**view.mesh();
        let metadata = |name: &str| read_metadata(state, &Key::new(DATAPLANE, mesh, name)).unwrap_or_default();
        let mut comparison =
            compare(view, changes, detail, metadata, |name| state.is_proxy_online(&Key::new(DATAPLANE, mesh, name)))?;
        if comparison.effect.denied_calls.total > 0 {
            let read_callers = |is_wanted: &dyn Fn(&_) -> bool| self.calls.read_callers(mesh, is_wanted);
            comparison.effect.denied_callers =
                list_newly_denied([view, &comparison.after], &comparison.servers, read_callers);
        }
        Ok(comparison)
    }

    /// Returns the views before and after.
    fn add_mesh(
        &self,
        state: &State,
        mesh: &str,
        changes: &[Change],
        detail: PreviewDetail,
        effects: &mut ZoneEffects,
    ) -> Result<[Arc<MeshView>; 2], EffectsError> {
        let is_connected = |name: &str| state.is_proxy_online(&Key::new(DATAPLANE, mesh, name));
        let view = self.views.mesh_view(state, mesh);
        let MeshComparison { effect, unapplied, distrusted, after, .. } =
            self.compare_mesh(state, &view, changes, detail)?;
        for (item, proxy) in unapplied {
            let status = UnappliedStatus::from(&item);
            let list = if item.reason.is_warning() { &mut effects.warnings } else { &mut effects.unapplied };
            list.push(UnappliedStatus { dataplane: proxy.unwrap_or(status.dataplane), ..status });
        }
        let failing =
            distrusted.iter().map(|domain| format!("calls that fail because a CA of {domain} is no longer trusted"));
        effects.not_covered.extend(failing.chain(effect.unchecked_calls.iter().cloned()));
        let offline_proxies = effect.changed_proxies.iter().filter(|name| !is_connected(name)).count();
        effects.meshes.push(MeshPreview { zone: String::new(), mesh: mesh.to_owned(), offline_proxies, effect });
        Ok([view, Arc::new(after)])
    }

    /// The effects in this zone of writes at its global control plane.
    pub(crate) async fn preview_copies(&self, copies: ProposedCopies) -> Result<ZoneEffects, EffectsError> {
        let mut draft = DraftState::new(self.store.snapshot(), clock::now());
        let (txn, refused) = copies.receive(draft.base(), self.store.namespace_of_copies());
        draft.apply(&txn)?;
        let mut effects = self.add_measurements(self.preview_draft(&mut draft, PreviewDetail::Everything)?).await;
        let names = GlobalNames { state: draft.state(), site: &self.site };
        for item in effects.unapplied.iter_mut().chain(&mut effects.warnings) {
            *item = names.replace_item(std::mem::take(item));
        }
        effects.unapplied.extend(refused.into_iter().map(|RefusedResource { kind, mesh, name, reason }| {
            UnappliedStatus {
                origins: vec![NamedResource { kind, mesh: mesh.clone(), name }],
                mesh,
                reason: FaultReason::RefusedByZoneSync,
                message: format!("the zone would refuse it: {reason}"),
                ..UnappliedStatus::default()
            }
        }));
        Ok(effects)
    }
}

pub(crate) fn changes_limits(changes: &[Change]) -> bool {
    changes.iter().any(|change| LIMITING_KINDS.contains(&change.key.kind))
}

pub(crate) async fn add_exceeded_limits(
    effect: &mut MeshEffect,
    views: [Arc<MeshView>; 2],
    traffic: Arc<MeasuredTraffic>,
) {
    let exceeded = run_blocking(move || list_exceeded_limits([&views[0], &views[1]], &traffic)).await;
    effect.broken_calls.total += exceeded.len();
    effect.broken_calls.items.extend(exceeded);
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
