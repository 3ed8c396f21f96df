//! Stored policies that are held back: proxies and other control planes keep an earlier version until a rollout completes.
//!
//! An automatic rollout records that version in its status, so the same resources always give the same holds. Kubernetes stores
//! a policy before such a rollout can exist. Until the leader has created it, each replica holds the change in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::kinds::mesh_rollout::{
    MeshRollout, RolloutPhase, RolloutStatus, StagedPolicy, StagingRequest, is_same_for_proxies, skips_stages,
};
use model::kri::display_name;
use model::registry::{MESH, MESH_ROLLOUT};
use model::{Change, Fault, FaultReason, Key, Resource, shortened};

use super::State;

/// A rollout vouches for a write until this long after its end. The final write follows the end, and clocks differ.
const WRITE_DELAY_MAX: Duration = Duration::from_secs(60);

/// A policy whose stored version, or whose deletion, is not in effect.
#[derive(Clone, Debug)]
pub struct HeldPolicy {
    /// The version that proxies run; `None` if the policy is new.
    pub in_effect: Option<Arc<Resource>>,
    /// The rollout that records this version; `None` while only this replica knows it.
    pub rollout: Option<Key>,
}

/// The policies that rollouts hold, each with its rollout.
type RecordedHolds<'a> = BTreeMap<Key, (&'a Key, &'a StagedPolicy)>;

fn list_recorded(rollout: &Resource) -> impl Iterator<Item = (Key, (&Key, &StagedPolicy))> {
    let policies = rollout.status::<RolloutStatus>().into_iter().flat_map(|status| &status.policies);
    policies.filter(|it| it.held).filter_map(|policy| Some((policy.key(&rollout.key.mesh)?, (&rollout.key, policy))))
}

impl State {
    /// The policies that are held back, by key.
    pub fn list_held(&self) -> impl Iterator<Item = (&Key, &HeldPolicy)> {
        self.held.iter()
    }

    /// `None` unless this policy is held back.
    pub fn find_held(&self, key: &Key) -> Option<&HeldPolicy> {
        self.held.get(key)
    }

    /// Says what proxies run instead of the stored version of a policy, and why; `None` if that version is in effect.
    pub fn describe_hold(&self, key: &Key) -> Option<Fault> {
        let held = self.find_held(key)?;
        let kept = match (&held.in_effect, self.get(key)) {
            (None, _) => "proxies run without this policy",
            (_, None) => "proxies keep the deleted policy",
            _ => "proxies keep the previous version",
        };
        let report = |reason, why: String| {
            Some(Fault::new(key, reason, shortened(format!("the change is stored, but {kept}{why}"))))
        };
        let Some(rollout) = held.rollout.as_ref().and_then(|key| self.get(key)) else {
            return report(FaultReason::Progressing, " until the control plane has started its rollout".to_owned());
        };
        let name = display_name(rollout);
        let status = RolloutStatus::from_rollout(rollout);
        if !status.phase.has_ended() {
            return report(FaultReason::Progressing, format!(" until rollout {name} completes"));
        }
        let ending = if status.phase == RolloutPhase::Reverted { "reverted" } else { "aborted" };
        let causes = Vec::from_iter([&status.message].into_iter().chain(&status.problems).map(String::as_str));
        report(FaultReason::HeldBack, format!(", because rollout {name} was {ending}: {}", causes.join("; ")))
    }

    /// The version of a resource that proxies outside the stages of a rollout run.
    pub fn get_in_effect(&self, key: &Key) -> Option<&Arc<Resource>> {
        self.held.get(key).map_or_else(|| self.get(key), |held| held.in_effect.as_ref())
    }

    /// The state as proxies and other control planes see it: its resources and recent batches have the versions in effect. It is
    /// only for reading.
    #[must_use]
    pub fn in_effect(&self) -> Self {
        let mut state = Self { history: self.history.in_effect(), ..self.clone() };
        for (key, held) in &self.held {
            match &held.in_effect {
                Some(policy) => state.insert(Arc::clone(policy)),
                None => drop(state.remove(key, &mut BTreeMap::new())),
            }
        }
        state
    }

    pub(super) fn restore_held(&mut self) {
        let recorded =
            self.list_kind(MESH_ROLLOUT).flat_map(|rollout| list_recorded(rollout)).collect::<RecordedHolds<'_>>();
        let held = recorded.keys().filter_map(|key| Some((key.clone(), self.find_hold(key, &recorded, None, None)?)));
        self.held = held.collect();
    }

    /// Updates the holds after some changes. Returns the changes of the versions in effect, unless they are the same changes.
    /// With the `origin` of this control plane, a change that asks for stages is held even without a rollout.
    pub(super) fn update_held(&mut self, changes: &[Change], origin: Option<&str>) -> Option<Vec<Change>> {
        let mut keys = BTreeSet::new();
        for Change { key, before, after } in changes {
            if key.kind.is_policy {
                keys.insert(key.clone());
            } else if key.kind == MESH_ROLLOUT || key.kind == MESH {
                keys.extend(before.iter().chain(after).flat_map(|it| list_recorded(it)).map(|(key, _)| key));
                keys.extend(self.held.iter().filter(|(_, held)| held.rollout.is_none()).map(|(key, _)| key.clone()));
            }
        }
        if keys.is_empty() {
            return None;
        }
        let recorded =
            self.list_kind(MESH_ROLLOUT).flat_map(|rollout| list_recorded(rollout)).collect::<RecordedHolds<'_>>();
        let mut updates = Vec::new();
        for key in keys {
            let written = changes.binary_search_by(|change| change.key.cmp(&key)).ok().map(|index| &changes[index]);
            let before = match (self.held.get(&key), written) {
                (None, Some(change)) => change.before.as_ref(),
                _ => self.get_in_effect(&key),
            };
            let held = self.find_hold(&key, &recorded, before, origin);
            if held.is_some() || self.held.contains_key(&key) {
                let after = held.as_ref().map_or_else(|| self.get(&key).cloned(), |held| held.in_effect.clone());
                updates.push((Change { key, before: before.cloned(), after }, held));
            }
        }
        if updates.is_empty() {
            return None;
        }
        let mut in_effect = BTreeMap::from_iter(changes.iter().map(|change| (change.key.clone(), change.clone())));
        for (change, held) in updates {
            in_effect.remove(&change.key);
            match held {
                Some(held) => self.held.insert(change.key.clone(), held),
                None => self.held.remove(&change.key),
            };
            in_effect.extend(change.alters_content().then(|| (change.key.clone(), change)));
        }
        Some(in_effect.into_values().collect())
    }

    /// `before` is the version that has been in effect so far.
    fn find_hold(
        &self,
        key: &Key,
        recorded: &RecordedHolds<'_>,
        before: Option<&Arc<Resource>>,
        origin: Option<&str>,
    ) -> Option<HeldPolicy> {
        let stored = self.get(key);
        let held = match recorded.get(key) {
            Some((rollout, policy)) => {
                HeldPolicy { in_effect: policy.read_baseline(key).ok()?, rollout: Some((*rollout).clone()) }
            }
            None => {
                let request = StagingRequest::find([before, stored], origin?, |key| self.get(key));
                request.filter(|_| !self.has_passed_stages(key, before))?;
                HeldPolicy { in_effect: before.cloned(), rollout: None }
            }
        };
        let is_released =
            is_same_for_proxies([held.in_effect.as_ref(), stored]) || stored.is_some_and(|it| skips_stages(it));
        (!is_released).then_some(held)
    }

    /// Whether a rollout has delivered the stored version. Kubernetes may show the write later than the end of the rollout.
    /// `before` is the previous version of a deleted policy.
    pub fn has_passed_stages(&self, key: &Key, before: Option<&Arc<Resource>>) -> bool {
        let stored = self.get(key);
        let Some(written) = stored.or(before).map(|policy| policy.meta.modification_time) else { return false };
        self.in_mesh(MESH_ROLLOUT, &key.mesh).any(|rollout| {
            let Some((spec, status)) = rollout.spec::<MeshRollout>().zip(rollout.status::<RolloutStatus>()) else {
                return false;
            };
            let end = status.end_time.filter(|_| status.phase == RolloutPhase::Completed);
            let has_passed = end.and_then(|end| end.checked_add(WRITE_DELAY_MAX).ok()).is_some_and(|it| written <= it);
            let own =
                spec.policies.iter().zip(&status.policies).filter(|(_, it)| it.key(&key.mesh).as_ref() == Some(key));
            let mut versions = own.filter_map(|(policy, staged)| policy.read_version(key, &staged.labels).ok());
            has_passed
                && status.describes(spec)
                && versions.any(|version| is_same_for_proxies([version.as_ref(), stored]))
        })
    }
}
