//! Canaries of applications: the stages of a rollout can give one backend of its routes a growing share of the calls.

use std::borrow::Cow;

use serde_json::Value;

use super::{MeshRollout, RolloutStatus};
use crate::labels::DISPLAY_NAME;
use crate::violation::Violations;

impl MeshRollout {
    /// The percentage of the calls that the backend gets in the current stage; `None` if the routes apply as they are written.
    pub fn find_weight(&self, status: &RolloutStatus) -> Option<u8> {
        self.strategy.stages.get(status.stages.len().checked_sub(1)?)?.weight
    }

    /// The rollout with the policies that the proxies of the current stage run.
    pub fn for_current_stage(&self, status: &RolloutStatus) -> Cow<'_, Self> {
        let Some((backend, weight)) = self.strategy.backend.as_ref().zip(self.find_weight(status)) else {
            return Cow::Borrowed(self);
        };
        let mut rollout = self.clone();
        rollout.set_weight(backend, weight);
        Cow::Owned(rollout)
    }

    /// Returns the number of rules that divide their calls between this backend and others.
    fn set_weight(&mut self, backend: &str, percent: u8) -> usize {
        let specs = self.policies.iter_mut().filter_map(|policy| policy.spec.as_mut());
        let rules = specs.flat_map(|spec| list_items(spec, "/to")).flat_map(|item| list_items(item, "/rules"));
        rules.map(|rule| usize::from(divide_calls(list_items(rule, "/default/backendRefs"), backend, percent))).sum()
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
        violations
    }
}

fn list_items<'a>(value: &'a mut Value, pointer: &str) -> &'a mut [Value] {
    value.pointer_mut(pointer).and_then(Value::as_array_mut).map_or(&mut [], Vec::as_mut_slice)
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
