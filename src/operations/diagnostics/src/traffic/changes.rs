//! Lists the recent writes that may have caused a problem, each with the versions of its policy.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use analysis::traffic::TrafficClock;
use api_types::{HistoryAction, HistoryEntry, NamedResource, RecentChange};
use call_stats::{RETENTION_S, STOP_REPORTED_S, UnixSeconds};
use history::{HistoryFilter, HistoryReader};
use model::kinds::mesh_rollout::{MeshRollout, RolloutPhase, RolloutPolicy, RolloutStatus};
use model::labels::{ORIGIN, ORIGIN_GLOBAL, Site};
use model::{Meta, Resource, Timestamp, registry};
use status::PeerClient;
use store::{State, Store};

use crate::history_questions::HistoryQuestion;

/// The newest writes of each control plane.
const CHANGES_MAX: usize = 100;

/// Lists the recent writes in this control plane and its zones.
#[derive(Clone)]
pub(crate) struct ChangeFinder {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) site: Site,
    pub(crate) peers: PeerClient,
    pub(crate) history: HistoryReader,
}

impl ChangeFinder {
    /// The writes in a mesh during the last hour, newest first. They name no author, and no Secret.
    pub(super) async fn list_changes(&self, state: &State, mesh: &str) -> Vec<RecentChange> {
        let oldest = subtract_seconds(clock::now(), RETENTION_S);
        let filter = HistoryFilter { mesh: Some(mesh.to_owned()), count: CHANGES_MAX, ..HistoryFilter::default() };
        let mut versions = self.history.list_policy_versions(state, oldest);
        let own = self.history.page(state, &filter).items.into_iter().map(|entry| {
            let known = entry.resource.key().and_then(|key| versions.remove(&(entry.revision, key)));
            RecentChange { versions: known.unwrap_or_default(), ..to_change(entry, None) }
        });
        let mut changes = Vec::from_iter(own.filter(|it| it.resource.kind != registry::MESH_ROLLOUT.name));
        let rollouts = state.in_mesh(registry::MESH_ROLLOUT, mesh);
        changes.extend(rollouts.filter_map(|rollout| self.list_staged(state, rollout)).flatten());
        for (zone, page) in self.peers.ask_zones(self.peers.zone_names(state), &HistoryQuestion(filter)).await.answers {
            changes.extend(page.items.into_iter().take(CHANGES_MAX).map(|entry| to_change(entry, Some(&zone))));
        }
        // The history of a zone lacks the writes at its global control plane.
        let kinds = registry::KINDS.iter().filter(|kind| kind.is_policy && self.site.is_federated_zone());
        let copies =
            kinds.flat_map(|kind| state.in_mesh(*kind, mesh)).filter(|it| it.label(ORIGIN) == Some(ORIGIN_GLOBAL));
        changes.extend(copies.map(|copy| {
            let name = model::kri::display_name(copy);
            let description = format!("{} {name} came from the global control plane", copy.key.kind);
            let change = RecentChange::new(copy.meta.modification_time, description, (&copy.key).into());
            RecentChange { versions: vec![Arc::clone(copy)], ..change }
        }));
        changes.retain(|change| change.time >= oldest);
        changes.sort_by_key(|change| Reverse(change.time));
        changes
    }

    /// When policies have changed lately, in a mesh or in all. Replicas look for calls that stopped at these times.
    pub(super) fn list_change_times(&self, state: &State, mesh: Option<&str>, clock: TrafficClock) -> Vec<UnixSeconds> {
        let is_in_mesh = |resource: &&Arc<Resource>| mesh.is_none_or(|mesh| *resource.key.mesh == *mesh);
        let kinds = registry::KINDS.iter().filter(|kind| kind.is_policy);
        let written =
            kinds.flat_map(|kind| state.list_kind(*kind)).filter(is_in_mesh).map(|it| it.meta.modification_time);
        let filter = HistoryFilter { mesh: mesh.map(str::to_owned), count: CHANGES_MAX, ..HistoryFilter::default() };
        let deleted = self.history.page(state, &filter).items.into_iter().filter(|entry| {
            entry.action == HistoryAction::Deleted && entry.resource.key().is_some_and(|key| key.kind.is_policy)
        });
        let rollouts = state.list_kind(registry::MESH_ROLLOUT).filter(is_in_mesh);
        let staged = rollouts.filter_map(|it| it.status::<RolloutStatus>()).flat_map(|status| &status.stages);
        let oldest = subtract_seconds(clock.system, STOP_REPORTED_S);
        let times = written.chain(deleted.map(|entry| entry.time)).chain(staged.map(|stage| stage.start_time));
        let times = BTreeSet::from_iter(times.filter(|time| *time >= oldest).map(|time| clock.to_table_time(time)));
        Vec::from_iter(times)
    }

    /// The policies of a rollout, at the start of each stage.
    fn list_staged(&self, state: &State, rollout: &Resource) -> Option<Vec<RecentChange>> {
        let spec = rollout.spec::<MeshRollout>()?;
        let status = rollout.status::<RolloutStatus>()?;
        let is_reverted = status.phase.has_ended() && status.phase != RolloutPhase::Completed;
        let name = model::kri::display_name(rollout);
        let outcome = if is_reverted { "the now reverted " } else { "" };
        let mut changes = Vec::new();
        for policy in &spec.policies {
            let versions = self.read_staged_versions(state, rollout, policy).unwrap_or_default();
            let resource =
                NamedResource { kind: policy.kind.clone(), name: policy.name.clone(), ..(&rollout.key).into() };
            changes.extend((1..).zip(&status.stages).map(|(number, stage)| {
                let description =
                    format!("{} {} reached stage {number} of {outcome}rollout {name}", policy.kind, policy.name);
                RecentChange {
                    versions: versions.clone(),
                    revert_time: is_reverted.then_some(status.end_time.unwrap_or(rollout.meta.modification_time)),
                    ..RecentChange::new(stage.start_time, description, resource.clone())
                }
            }));
        }
        Some(changes)
    }

    /// The stored and the new version of a policy; `None` if the new one is invalid.
    fn read_staged_versions(
        &self,
        state: &State,
        rollout: &Resource,
        policy: &RolloutPolicy,
    ) -> Option<Vec<Arc<Resource>>> {
        let key = policy.key(&rollout.key.mesh, self.store.namespace_of_copies())?;
        let mut versions = Vec::from_iter(state.get_in_effect(&key).cloned());
        if let Some(spec) = &policy.spec {
            let spec = key.kind.codec.admit(spec.clone()).ok()?;
            let meta = Meta { labels: policy.labels.clone(), ..Meta::new(rollout.meta.creation_time) };
            versions.push(Arc::new(Resource { key, meta, spec, status: None }));
        }
        Some(versions)
    }
}

fn subtract_seconds(time: Timestamp, seconds: u32) -> Timestamp {
    time.checked_sub(Duration::from_secs(seconds.into())).unwrap_or(time)
}

fn to_change(HistoryEntry { time, action, resource, revision, .. }: HistoryEntry, zone: Option<&str>) -> RecentChange {
    let verb = match action {
        HistoryAction::Created => "created",
        HistoryAction::Updated | HistoryAction::Unknown => "updated",
        HistoryAction::Deleted => "deleted",
    };
    let place = zone.map(|zone| format!(" in zone {zone}")).unwrap_or_default();
    let description = format!("{} {} was {verb}{place}", resource.kind, resource.name);
    RecentChange {
        revision: Some(revision),
        zone: zone.map(str::to_owned),
        ..RecentChange::new(time, description, resource)
    }
}
