//! Stages with weights. They give one backend of a route a growing share of the calls, or change a MeshDrain in steps.

use std::borrow::Cow;

use serde_json::Value;

use super::{MeshRollout, RolloutPolicy, RolloutStatus, StagedPolicy};
use crate::kinds::mesh_drain::{DrainConf, MeshDrain};
use crate::labels::DISPLAY_NAME;
use crate::registry::MESH_DRAIN;
use crate::violation::Violations;

impl MeshRollout {
    /// The percentage of the calls that the backend gets in the current stage; `None` if the routes apply as they are written.
    pub fn find_weight(&self, status: &RolloutStatus) -> Option<u8> {
        self.strategy.stages.get(status.stages.len().checked_sub(1)?)?.weight
    }

    /// The rollout with the policies that the proxies of the current stage run.
    pub fn for_current_stage(&self, status: &RolloutStatus) -> Cow<'_, Self> {
        let Some(weight) = self.find_weight(status) else { return Cow::Borrowed(self) };
        let mut rollout = self.clone();
        match &self.strategy.backend {
            Some(backend) => drop(rollout.set_weight(backend, weight)),
            None => {
                rollout.policies.iter_mut().zip(&status.policies).for_each(|(it, staged)| it.step_drain(staged, weight))
            }
        }
        Cow::Owned(rollout)
    }

    /// The zone that the rollout moves calls away from.
    pub fn find_drained_zone(&self, status: &RolloutStatus) -> Option<String> {
        self.policies.iter().zip(&status.policies).find_map(|(policy, staged)| {
            let [before, after] = policy.read_drains(staged).map(|drain| drain.map(|it| it.default));
            DrainConf::find_drained_zone(before.as_ref(), after.as_ref()).map(str::to_owned)
        })
    }

    /// Returns the number of rules that divide their calls between this backend and others.
    fn set_weight(&mut self, backend: &str, percent: u8) -> usize {
        let specs = self.policies.iter_mut().filter_map(|policy| policy.spec.as_mut());
        specs.flat_map(list_route_backends).map(|backends| usize::from(divide_calls(backends, backend, percent))).sum()
    }

    pub(super) fn check_backend(&self) -> Violations {
        let mut violations = Violations::new();
        if let Some(backend) = &self.strategy.backend
            && self.clone().set_weight(backend, 1) == 0
        {
            let remedy =
                format!("list it by the label {DISPLAY_NAME} in the backendRefs of a rule, beside another backend");
            violations.add("spec.strategy.backend", format!("no route divides its calls with {backend:?}: {remedy}"));
        }
        let has_weights = self.strategy.stages.iter().any(|stage| stage.weight.is_some());
        let has_only_drains = self.policies.iter().all(|policy| policy.kind == MESH_DRAIN.name);
        if has_weights && self.strategy.backend.is_none() && !has_only_drains {
            violations.add(
                "spec.strategy.backend",
                "must be set if a stage has a weight, unless all policies are MeshDrains",
            );
        }
        violations
    }
}

impl RolloutPolicy {
    /// The previous and the new version, if the policy is a MeshDrain.
    fn read_drains(&self, staged: &StagedPolicy) -> [Option<MeshDrain>; 2] {
        let versions = [staged.baseline.as_ref().map(|baseline| &baseline.spec), self.spec.as_ref()];
        versions.map(|spec| serde_json::from_value(spec.filter(|_| self.kind == MESH_DRAIN.name)?.clone()).ok())
    }

    /// Replaces a MeshDrain, or its deletion, by the version that has gone `weight` percent of the way from the baseline.
    fn step_drain(&mut self, staged: &StagedPolicy, weight: u8) {
        let [before, after] = self.read_drains(staged);
        let [from, to] = [&before, &after].map(|drain| drain.as_ref().map_or(0, |it| it.default.moved_percent()));
        let weight = u32::from(weight.min(100));
        let percent = (from * (100 - weight) + to * weight).div_ceil(100);
        if let Some(mut drain) = after.or(before).filter(|_| percent != to) {
            drain.default.percent = Some(percent);
            drain.default.lost = false;
            self.spec = serde_json::to_value(drain).ok();
            self.delete = false;
        }
    }
}

/// The `backendRefs` of each rule in the spec of a MeshHTTPRoute or MeshTCPRoute. They stay JSON, so that an edit keeps all other fields
/// as they were written.
pub fn list_route_backends(spec: &mut Value) -> impl Iterator<Item = &mut Vec<Value>> {
    fn find_list<'a>(value: &'a mut Value, pointer: &str) -> Option<&'a mut Vec<Value>> {
        value.pointer_mut(pointer)?.as_array_mut()
    }
    let rules = find_list(spec, "/to").into_iter().flatten().filter_map(|item| find_list(item, "/rules")).flatten();
    rules.filter_map(|rule| find_list(rule, "/default/backendRefs"))
}

/// Gives `backend` its percentage. The other backends share the rest by their own weights, or equally if all of these are 0.
/// Returns `false` unless the list has both the backend and another one.
fn divide_calls(backends: &mut [Value], backend: &str, percent: u8) -> bool {
    let (own, others): (Vec<_>, Vec<_>) = backends.iter_mut().partition(|it| it["labels"][DISPLAY_NAME] == backend);
    if own.is_empty() || others.is_empty() {
        return false;
    }
    for (group, share) in [(own, percent), (others, 100_u8.saturating_sub(percent))] {
        let weights = Vec::from_iter(group.iter().map(|it| it["weight"].as_u64().unwrap_or(1) as f64));
        let sum: f64 = weights.iter().sum();
        for (item, weight) in group.into_iter().zip(&weights) {
            let part = if sum > 0.0 { weight / sum } else { 1.0 / weights.len() as f64 };
            if let Some(fields) = item.as_object_mut() {
                fields.insert("weight".to_owned(), ((part * f64::from(share)).ceil() as u64).into());
            }
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_drain_changes_in_steps_from_its_previous_percentage() {
        let drain = |percent: Option<u32>| percent.map(|it| json!({"default": {"zone": "west", "percent": it}}));
        for (before, after, weight, expected, drained_zone) in [
            (None, Some(100), 10, Some(10), Some("west")),
            (Some(50), Some(100), 50, Some(75), Some("west")),
            (Some(100), None, 10, Some(90), None),
            (Some(100), None, 100, None, None),
        ] {
            let policy = json!({"type": "MeshDrain", "name": "a", "spec": drain(after), "delete": after.is_none()});
            let stages = json!([{"proxies": "all", "weight": weight}, {"proxies": "all"}]);
            let rollout: MeshRollout =
                serde_json::from_value(json!({"policies": [policy], "strategy": {"stages": stages}})).unwrap();
            let staged = json!({"baseline": drain(before).map(|spec| json!({"spec": spec}))});
            let mut status: RolloutStatus = serde_json::from_value(json!({"policies": [staged]})).unwrap();
            status.stages.push(Default::default());
            let current = &rollout.for_current_stage(&status).policies[0];
            assert_eq!((&current.spec, current.delete), (&drain(expected), expected.is_none()), "{before:?} {after:?}");
            assert_eq!(rollout.find_drained_zone(&status).as_deref(), drained_zone);
        }
    }

    #[test]
    fn the_other_backends_share_the_rest() {
        for (written, expected) in [
            (&[("v1", 0), ("v2", 100)][..], Some(&[90, 10][..])),
            (&[("a", 1), ("b", 2), ("v2", 0)], Some(&[30, 60, 10])),
            (&[("a", 0), ("b", 0), ("v2", 1)], Some(&[45, 45, 10])),
            (&[("v2", 1)], None),
            (&[("a", 1), ("b", 1)], None),
        ] {
            let to_backend = |(name, weight): &(&str, u64)| json!({"labels": {DISPLAY_NAME: name}, "weight": weight});
            let mut backends = Vec::from_iter(written.iter().map(to_backend));
            let is_divided = divide_calls(&mut backends, "v2", 10);
            let weights = Vec::from_iter(backends.iter().filter_map(|it| it["weight"].as_u64()));
            assert_eq!(is_divided.then_some(&weights[..]), expected, "{written:?}");
        }
    }
}
