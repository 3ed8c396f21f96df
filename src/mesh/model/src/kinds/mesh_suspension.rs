//! MeshSuspension: a zone ignores a policy of its global control plane for a limited time. Kuma does not have this kind.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::duration::GoDuration;
use super::registered::{SpecType, plain};
use super::rules;
use crate::codec::Codec;
use crate::kri::display_name;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Kind, Resource, Timestamp, registry};

/// A suspension bridges an outage of the global control plane. It must not replace the fix of the policy.
pub const DURATION_MAX: Duration = Duration::from_hours(7 * 24);

/// Makes the proxies of a zone ignore a policy of the global control plane for a limited time. Write it in that zone.
/// Not in Kuma.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MeshSuspension {
    /// The policy to ignore.
    pub policy: SuspendedPolicy,
    /// How long after its creation the suspension is deleted; at most `168h`.
    pub duration: GoDuration,
    /// Why the policy is suspended. `kumactl check` shows this to other operators.
    pub reason: String,
}

/// A policy of the global control plane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SuspendedPolicy {
    /// The kind of the policy, such as `MeshTrafficPermission`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the policy on the global control plane, or that of its copy in the zone.
    pub name: String,
}

impl MeshSuspension {
    /// The kind of the suspended policy; `None` if that is no policy.
    pub fn policy_kind(&self) -> Option<Kind> {
        registry::by_name(&self.policy.kind).filter(|kind| kind.is_policy)
    }

    /// Whether it applies to this resource of its mesh. The policies of the zone itself are never suspended.
    pub fn suspends(&self, policy: &Resource) -> bool {
        policy.key.kind.name == self.policy.kind
            && !policy.is_local()
            && [&*policy.key.name, display_name(policy)].contains(&&*self.policy.name)
    }

    /// When a suspension that was created at this time ends.
    pub fn end_time(&self, created: Timestamp) -> Timestamp {
        created.saturating_add(self.duration.to_std().min(DURATION_MAX)).unwrap_or(created)
    }
}

impl SpecType for MeshSuspension {
    derive_schema!(MeshSuspension);

    fn check(&self, violations: &mut Violations) {
        if self.policy_kind().is_none() {
            violations.add("spec.policy.type", "must be the kind of a policy, such as MeshTrafficPermission");
        }
        if self.duration.is_negative() || self.duration.is_zero() || self.duration.to_std() > DURATION_MAX {
            violations.add("spec.duration", "must be greater than 0s, and at most 168h");
        }
        if self.reason.trim().is_empty() || self.reason.chars().count() > 200 {
            violations.add("spec.reason", "must have 1 to 200 characters that tell others why the policy is suspended");
        }
        rules::one_line(violations, "spec.reason", &self.reason);
    }
}

pub(crate) const CODEC: Codec = plain::<MeshSuspension>();
