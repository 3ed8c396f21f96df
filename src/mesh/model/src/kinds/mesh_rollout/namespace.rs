//! A rollout in the namespace of an application has only the rights of that namespace.

use super::{MeshRollout, RolloutPolicy, RolloutStatus, StagedPolicy};
use crate::labels::{self, DISPLAY_NAME, NAMESPACE, Namespace, ORIGIN, ORIGIN_ZONE, POLICY_ROLE};
use crate::violation::Violations;
use crate::{Kind, Spec, registry};

impl MeshRollout {
    /// Refuses what a rollout in this namespace may not change.
    pub fn check_namespace(&self, namespace: &str) -> Violations {
        let mut violations = Violations::new();
        if self.stops.is_some() {
            violations.add("spec.stops", "is allowed only in the system namespace");
        }
        for (index, _) in self.policies.iter().enumerate().filter(|(_, it)| it.namespace.as_deref() != Some(namespace))
        {
            violations.add(
                format!("spec.policies[{index}].namespace"),
                format!("must be {namespace:?}, like that of the rollout"),
            );
        }
        for (index, policy) in self.policies.iter().enumerate() {
            if policy.read_spec().is_some_and(|(_, spec)| find_role(&spec, namespace).is_none()) {
                violations.add(format!("spec.policies[{index}].spec.to"), labels::MixedRoles.to_string());
            }
        }
        violations
    }

    /// Whether a status stages no more than the spec may. The owner of the namespace may have written it while the webhooks were not installed.
    pub fn permits_status(&self, status: &RolloutStatus, namespace: &str) -> bool {
        self.policies.iter().zip(&status.policies).all(|(policy, staged)| policy.permits(staged, namespace))
            && status.policies.len() <= self.policies.len()
    }
}

impl RolloutPolicy {
    /// The kind and the new spec; `None` for a deletion, or if they are invalid.
    pub fn read_spec(&self) -> Option<(Kind, Spec)> {
        let kind = registry::by_name(&self.kind)?;
        Some((kind, kind.codec.admit(self.spec.clone()?).ok()?))
    }

    fn permits(&self, staged: &StagedPolicy, namespace: &str) -> bool {
        let has_own_labels = |(_, spec): (Kind, Spec)| {
            let Some(role) = find_role(&spec, namespace) else { return false };
            let expected =
                [(NAMESPACE, namespace), (POLICY_ROLE, role), (DISPLAY_NAME, &self.name), (ORIGIN, ORIGIN_ZONE)];
            expected.iter().all(|(key, value)| staged.labels.get(*key).is_some_and(|own| own == value))
                && !staged.labels.keys().any(|key| labels::is_set_by_controller(key))
        };
        !staged.held
            && (&staged.kind, &staged.name) == (&self.kind, &format!("{}.{namespace}", self.name))
            && self.read_spec().is_none_or(has_own_labels)
    }
}

fn find_role(spec: &Spec, namespace: &str) -> Option<&'static str> {
    labels::role(spec, Some(Namespace { name: namespace, is_system: false })).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn a_forged_status_gives_a_namespace_no_further_rights() {
        let policy = json!({"type": "MeshTimeout", "name": "a", "namespace": "shop", "spec": {}});
        let rollout: MeshRollout = from_value(json!({"policies": [policy]})).unwrap();
        assert!(rollout.check_namespace("shop").is_empty() && !rollout.check_namespace("evil").is_empty());
        let keep: fn(&mut Value) = |_| {};
        let edits = [
            (keep, true),
            (|it| it["held"] = json!(true), false),
            (|it| it["name"] = json!("a.kuma-system"), false),
            (|it| it["type"] = json!("MeshProxyPatch"), false),
            (|it| it["labels"][POLICY_ROLE] = json!("system"), false),
            (|it| it["labels"][NAMESPACE] = json!("other"), false),
        ];
        let own = json!({"targetRef": {"kind": "MeshService", "labels": {DISPLAY_NAME: "web"}}, "default": {}});
        let mut mixed = rollout.clone();
        mixed.policies[0].spec = Some(json!({"to": [own, {"targetRef": {"kind": "Mesh"}, "default": {}}]}));
        assert!(!mixed.check_namespace("shop").is_empty(), "a policy without a role would count as one of the system");
        for (edit, is_permitted) in edits {
            let labels = json!({NAMESPACE: "shop", POLICY_ROLE: "workload-owner", DISPLAY_NAME: "a", ORIGIN: "zone"});
            let mut staged = json!({"type": "MeshTimeout", "name": "a.shop", "labels": labels});
            edit(&mut staged);
            let status = from_value(json!({"policies": [staged]})).unwrap();
            assert_eq!(rollout.permits_status(&status, "shop"), is_permitted, "{staged}");
        }
    }
}
