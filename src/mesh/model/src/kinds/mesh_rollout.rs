//! MeshRollout: new versions of policies, which reach the proxies in stages. Kuma does not have this kind.

mod namespace;
mod staging;
mod status;
mod strategy;
mod versions;
mod weights;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

pub use self::staging::{
    NamespaceLabels, STAGED_NAMESPACES, STAGES, STAGING_PREFIX, StagingRequest, build_accept_labels,
    check_staging_labels, is_staging_label, skips_stages,
};
pub use self::status::{
    CallCounts, RolloutEvidence, RolloutPhase, RolloutStatus, StageCounts, StageMembers, StageProgress, find_active,
};
pub use self::strategy::{BadStageSize, RolloutStage, RolloutStrategy, StageSize, WithoutTraffic};
pub use self::versions::{
    PolicyBaseline, PolicyVersion, StagedPolicy, UnstagedPolicy, is_same_for_proxies, list_changes,
};
pub use self::weights::list_route_backends;
use super::registered::{SpecType, with_status};
use crate::codec::Codec;
use crate::kri::display_name;
use crate::schema::derive_schema;
use crate::violation::Violations;
use crate::{Key, Kind, Labels, Resource, Spec, Timestamp, registry};

/// The value of `kuma.io/managed-by` on the rollouts that `POST /apply` has created.
pub const CREATED_BY_APPLY: &str = "apply";
/// The value of `kuma.io/managed-by` on automatic rollouts, which deliver policies that are already stored.
pub const CREATED_BY_WRITE: &str = "write";

/// A rollout is one resource, which etcd and the link to a zone must be able to take.
pub const POLICIES_KIB_MAX: usize = 512;

/// Gives new, changed and deleted policies to more and more proxies, and reverts them if calls fail. Not in Kuma.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MeshRollout {
    /// The policies that change. Required. An edit of these, of the stages or of `accept` starts the rollout again.
    pub policies: Vec<RolloutPolicy>,
    /// The stages, and when the next one begins.
    pub strategy: RolloutStrategy,
    /// The calls that the change is meant to break. Their failures do not stop the rollout.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<CallPair>,
    /// The stages up to this number, counted from 1, end without waiting for their pause, calls or approval.
    pub promoted: Option<u32>,
    /// Ends the rollout, and gives all proxies the previous policies again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub abort: bool,
    /// In a zone, the name of a rollout of the global control plane that no proxy of this zone may run. Replaces `policies`.
    pub stops: Option<String>,
}

impl MeshRollout {
    /// Whether an operator has ended this stage, counted from 1.
    pub fn is_promoted(&self, stage: usize) -> bool {
        self.promoted.is_some_and(|promoted| promoted as usize >= stage)
    }

    /// The rollout that restores the baselines of this one at once.
    ///
    /// # Errors
    /// If the stored status lacks a baseline.
    pub fn build_undo(&self, status: &RolloutStatus) -> Result<Self, UnstagedPolicy> {
        let policies = self.policies.iter().zip(&status.policies).map(|(policy, staged)| {
            let key = staged.key("").ok_or_else(|| UnstagedPolicy::Unreadable(name_policies([policy])))?;
            let baseline = RolloutPolicy::new(&key, staged.read_baseline(&key)?.as_deref());
            Ok(RolloutPolicy { name: policy.name.clone(), namespace: policy.namespace.clone(), ..baseline })
        });
        let undo = Self { policies: policies.collect::<Result<_, _>>()?, ..Self::default() };
        Ok(Self { promoted: undo.strategy.stages.len().try_into().ok(), ..undo })
    }

    /// A hash of the fields whose edit starts the rollout again.
    pub fn hash_plan(&self) -> String {
        let plan = (&self.policies, &self.strategy.stages, &self.strategy.backend, &self.accept);
        versions::hash_text(&serde_json::to_string(&plan).unwrap_or_default())
    }
}

/// Whether a rollout delivers policies that are already stored, instead of writing them at its end.
pub fn is_automatic(rollout: &Resource) -> bool {
    rollout.label(crate::labels::MANAGED_BY) == Some(CREATED_BY_WRITE)
}

/// The rollout with which this zone has stopped a `copy` from its global control plane. It does not stop a later copy with
/// the same name.
pub fn find_stop<'a>(copy: &Resource, rollouts: impl IntoIterator<Item = &'a Arc<Resource>>) -> Option<&'a Resource> {
    let stops_copy = |rollout: &&Arc<Resource>| {
        rollout.spec::<MeshRollout>().and_then(|spec| spec.stops.as_deref()) == Some(display_name(copy))
            && rollout.is_local()
            && rollout.meta.creation_time >= copy.meta.creation_time
    };
    rollouts.into_iter().filter(|_| !copy.is_local()).find(stops_copy).map(Arc::as_ref)
}

/// The calls of one workload to one service. As text it is `CALLER:SERVICE`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct CallPair {
    /// The calling workload, as `NAME[.NAMESPACE]`; `clients` for callers without a proxy.
    pub from: String,
    /// The called service or gateway, as `NAME[.NAMESPACE]`.
    pub to: String,
}

impl CallPair {
    /// The caller that stands for all clients without a proxy.
    pub const CLIENTS: &str = "clients";
}

/// Text that is no [`CallPair`].
#[derive(Debug, thiserror::Error)]
#[error("expected CALLER:SERVICE, such as web:payments, got {0:?}")]
pub struct BadCallPair(String);

impl FromStr for CallPair {
    type Err = BadCallPair;

    fn from_str(text: &str) -> Result<Self, BadCallPair> {
        let names = text.split_once(':').filter(|(from, to)| !from.is_empty() && !to.is_empty() && !to.contains(':'));
        let (from, to) = names.ok_or_else(|| BadCallPair(text.to_owned()))?;
        Ok(Self { from: from.to_owned(), to: to.to_owned() })
    }
}

impl fmt::Display for CallPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.from, self.to)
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
    /// The same as [`Self::new`] for a key of the store, whose name ends with the namespace on Kubernetes.
    pub fn from_stored(key: &Key, version: Option<&Resource>, has_namespaces: bool) -> Self {
        let (name, namespace) = key.name.rsplit_once('.').filter(|_| has_namespaces).unzip();
        let name = name.unwrap_or(&key.name).to_owned();
        Self { name, namespace: namespace.map(str::to_owned), ..Self::new(key, version) }
    }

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
    let first = rollout.policies.first().map(|policy| &*policy.name).or(rollout.stops.as_deref()).unwrap_or_default();
    format!("{:.40}-{:05x}", first.replace(['.', '_'], "-"), now.as_microsecond() & 0xf_ffff)
}

/// The first of some policies, and the number of the others.
pub fn name_policies<'a>(policies: impl IntoIterator<Item = &'a RolloutPolicy>) -> String {
    crate::names::list_first(policies.into_iter().map(|policy| format!("{} {}", policy.kind, policy.name)), 1)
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

/// An edit starts a rollout again, so the approvals for its previous version must not remain.
fn check_update(stored: &Spec, new: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some((stored, new)) = stored.get::<MeshRollout>().zip(new.get::<MeshRollout>()) else { return violations };
    if new.promoted.is_some() && stored.hash_plan() != new.hash_plan() {
        violations.add("spec.promoted", "would skip the stages of the edited rollout: remove it");
    }
    violations
}

impl SpecType for MeshRollout {
    derive_schema!(MeshRollout);

    fn check(&self, violations: &mut Violations) {
        if self.policies.is_empty() == self.stops.is_none() {
            violations.add("spec.policies", "must have at least one policy, unless `stops` replaces it");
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
        violations.append(self.check_backend());
    }
}

pub(crate) const CODEC: Codec = Codec { validate_update: check_update, ..with_status::<MeshRollout, RolloutStatus>() };
