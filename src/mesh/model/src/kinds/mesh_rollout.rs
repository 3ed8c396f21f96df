//! MeshRollout: new versions of policies, which reach the proxies in stages. Kuma does not have this kind.

mod status;
mod strategy;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

pub use self::status::{
    CallCounts, PolicyVersion, RolloutEvidence, RolloutPhase, RolloutStatus, StageCounts, StageMembers, StageProgress,
    StagedPolicy, UnstagedPolicy, find_active, list_changes,
};
pub use self::strategy::{BadStageSize, RolloutStage, RolloutStrategy, StageSize, WithoutTraffic};
use super::registered::{SpecType, with_status};
use crate::codec::Codec;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Key, Kind, Labels, Resource, Spec, Timestamp, registry};

/// The value of `kuma.io/managed-by` on the rollouts that `POST /apply` has created. Only these are deleted automatically.
pub const CREATED_BY_APPLY: &str = "apply";

/// A rollout is one resource, which etcd and the link to a zone must be able to take.
const POLICIES_KIB_MAX: usize = 512;

/// Gives new, changed and deleted policies to more and more proxies, and reverts them if calls fail. Not in Kuma.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshRollout {
    /// The policies that change. Required, and immutable.
    pub policies: Vec<RolloutPolicy>,
    /// The stages, and when the next one begins.
    pub strategy: RolloutStrategy,
    /// The stages up to this number, counted from 1, end without waiting for their pause, calls or approval.
    pub promoted: Option<u32>,
    /// Ends the rollout, and gives all proxies the stored policies again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub abort: bool,
}

impl MeshRollout {
    /// Whether an operator has ended this stage, counted from 1.
    pub fn is_promoted(&self, stage: usize) -> bool {
        self.promoted.is_some_and(|promoted| promoted as usize >= stage)
    }
}

/// The new version of a policy, or its deletion.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RolloutPolicy {
    /// The kind of the policy, such as `MeshTimeout`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the policy.
    pub name: String,
    /// On Kubernetes, its namespace. Default: the system namespace.
    pub namespace: Option<String>,
    /// Its labels.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Its new spec.
    pub spec: Option<Value>,
    /// Deletes the policy. Set either this or `spec`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete: bool,
}

impl RolloutPolicy {
    /// Without a version, it deletes the policy.
    pub fn new(key: &Key, version: Option<&Resource>) -> Self {
        let mut labels = version.map(|it| it.meta.labels.clone()).unwrap_or_default();
        labels.retain(|label, _| !crate::labels::COMPUTED.contains(&label.as_str()));
        let spec = version.and_then(|it| serde_json::from_str(it.spec.json()).ok());
        Self {
            kind: key.kind.name.to_owned(),
            name: key.name.to_string(),
            namespace: None,
            labels,
            spec,
            delete: version.is_none(),
        }
    }

    /// Its key at the control plane of its rollout. `system_namespace` is `None` unless the store is Kubernetes.
    pub fn key(&self, mesh: &str, system_namespace: Option<&str>) -> Option<Key> {
        let suffix = system_namespace.map(|system| format!(".{}", self.namespace.as_deref().unwrap_or(system)));
        Some(Key::new(registry::by_name(&self.kind)?, mesh, &format!("{}{}", self.name, suffix.unwrap_or_default())))
    }
}

/// A name for a new rollout: that of its first policy, and a suffix from the time.
pub fn name_rollout(rollout: &MeshRollout, now: Timestamp) -> String {
    let first = rollout.policies.first().map_or("", |policy| &policy.name);
    format!("{:.40}-{:05x}", first.replace(['.', '_'], "-"), now.as_microsecond() & 0xf_ffff)
}

/// The first of some policies, and the number of the others.
pub fn name_policies<'a>(policies: impl IntoIterator<Item = &'a RolloutPolicy>) -> String {
    let mut names = policies.into_iter().map(|policy| format!("{} {}", policy.kind, policy.name));
    match (names.next().unwrap_or_default(), names.count()) {
        (first, 0) => first,
        (first, more) => format!("{first} and {more} more"),
    }
}

/// Why resources of a kind cannot be staged, with the remedy; `None` if they can.
pub fn explain_unstageable(kind: Kind) -> Option<String> {
    let why = if [registry::MESH_TLS, registry::MESH_IDENTITY, registry::MESH_TRUST].contains(&kind) {
        "both ends of a call must agree on it"
    } else if kind == registry::MESH_REQUEST_AUTHENTICATION {
        "keys are fetched only for stored policies"
    } else {
        (!kind.is_policy).then_some("it is no policy")?
    };
    Some(format!("a {kind} cannot be staged, because {why}: apply it separately, without stages"))
}

/// Refuses to change what earlier stages have tested.
fn check_update(stored: &Spec, new: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some((stored, new)) = stored.get::<MeshRollout>().zip(new.get::<MeshRollout>()) else { return violations };
    for (field, has_changed) in [
        ("spec.policies", stored.policies != new.policies),
        ("spec.strategy.stages", stored.strategy.stages != new.strategy.stages),
    ] {
        if has_changed {
            violations.add(field, "is immutable: create a MeshRollout with another name");
        }
    }
    violations
}

impl SpecType for MeshRollout {
    derive_schema!(MeshRollout);

    fn check(&self, violations: &mut Violations) {
        if self.policies.is_empty() {
            violations.add("spec.policies", "must have at least one policy");
        } else if serde_json::to_vec(&self.policies).is_ok_and(|json| json.len() > POLICIES_KIB_MAX << 10) {
            violations.add("spec.policies", format!("have more than {POLICIES_KIB_MAX} KiB: roll out fewer at a time"));
        }
        for (index, policy) in self.policies.iter().enumerate() {
            let unknown = || Some(format!("unknown type {:?}: use a policy such as MeshTimeout", policy.kind));
            if let Some(why) = registry::by_name(&policy.kind).map_or_else(unknown, explain_unstageable) {
                violations.add(format!("spec.policies[{index}].type"), why);
            }
            if policy.spec.is_some() == policy.delete {
                violations.add(format!("spec.policies[{index}]"), "must have either a spec or `delete: true`");
            }
        }
        violations.nest("spec.strategy", self.strategy.check());
    }
}

pub(crate) const CODEC: Codec = Codec { validate_update: check_update, ..with_status::<MeshRollout, RolloutStatus>() };
