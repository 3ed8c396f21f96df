//! The progress of a rollout, and the versions that its proxies run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;
use sha2::{Digest, Sha256};

use super::{MeshRollout, RolloutPolicy, explain_unstageable};
use crate::{Change, Key, Labels, Meta, Resource, Timestamp, registry};

/// The progress of a rollout. It has all that a new leader needs to continue it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStatus {
    /// Whether it goes on, or how it has ended.
    pub phase: RolloutPhase,
    /// What it waits for, or why it has ended.
    pub message: String,
    /// The calls and proxies because of which it was reverted.
    pub problems: Vec<String>,
    /// The zones and policies that its stages could not test.
    pub notes: BTreeSet<String>,
    /// The stages that have begun.
    pub stages: Vec<StageProgress>,
    /// The proxies of these stages, by zone.
    pub members: BTreeMap<String, StageMembers>,
    /// One item for each of `spec.policies`.
    pub policies: Vec<StagedPolicy>,
}

/// `Pending` before the first stage, `Progressing`, or `Paused` while it needs an operator. Only a `Completed` rollout has written
/// its policies. One is `Reverted` after failures, `Aborted` by a user, or `Superseded` by a direct write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RolloutPhase {
    #[default]
    Pending,
    Progressing,
    Paused,
    Completed,
    Reverted,
    Aborted,
    Superseded,
}

impl RolloutPhase {
    /// Whether the proxies of its stages run the new versions.
    pub fn is_active(self) -> bool {
        matches!(self, Self::Progressing | Self::Paused)
    }

    pub fn has_ended(self) -> bool {
        self != Self::Pending && !self.is_active()
    }
}

/// A stage that has begun.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StageProgress {
    /// When its proxies were chosen, in RFC 3339.
    #[schemars(with = "String")]
    pub start_time: Timestamp,
    /// When they had accepted the change. The pause begins then.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    pub accept_time: Option<Timestamp>,
    /// The number of affected proxies in it.
    pub proxies: usize,
    /// The calls that it was judged by.
    pub calls: StageCounts,
}

/// The calls of a stage, and those that they are compared with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StageCounts {
    /// The calls that its proxies made or received.
    pub staged: CallCounts,
    /// The same calls before the rollout.
    pub before: CallCounts,
    /// The same calls at the other proxies.
    pub others: CallCounts,
}

/// Requests and TCP connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CallCounts {
    /// All of them.
    pub total: u64,
    /// Those that failed or were denied.
    pub failed: u64,
}

/// The proxies of one zone that get the new versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StageMembers {
    /// Whether all do, also those that start later.
    pub all: bool,
    /// Otherwise the names of their Dataplanes in the zone.
    pub proxies: BTreeSet<String>,
}

impl StageMembers {
    pub fn contains(&self, proxy: &str) -> bool {
        self.all || self.proxies.contains(proxy)
    }
}

impl std::fmt::Display for StageMembers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const NAMED_MAX: usize = 3;
        let named = Vec::from_iter(self.proxies.iter().take(NAMED_MAX).map(String::as_str)).join(", ");
        match self.proxies.len().saturating_sub(NAMED_MAX) {
            _ if self.all => f.write_str("all proxies"),
            0 => f.write_str(&named),
            more => write!(f, "{named} and {more} more"),
        }
    }
}

/// How a policy of a rollout will be stored, and what it replaces.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StagedPolicy {
    /// Its stored name.
    pub name: String,
    /// Its labels, with those that the control plane computes.
    pub labels: Labels,
    /// The version that was stored when the rollout began; absent for a new policy.
    pub previous: Option<PolicyVersion>,
    /// Whether calls have tested it.
    pub evidence: RolloutEvidence,
}

/// Identifies a version of a policy in all replicas and zones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyVersion {
    /// A hash of its spec.
    pub spec: String,
    /// A hash of its labels. Its copies in zones can have others.
    pub labels: String,
}

impl From<&Resource> for PolicyVersion {
    fn from(policy: &Resource) -> Self {
        let hash = |text: &str| Sha256::digest(text).iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        Self { spec: hash(policy.spec.json()), labels: hash(&serde_json::json!(policy.meta.labels).to_string()) }
    }
}

/// `NotNeeded` if a policy changes no proxy. Otherwise `Missing`, until enough calls that it applies to were `Seen` to work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum RolloutEvidence {
    #[default]
    NotNeeded,
    Missing,
    Seen,
}

impl RolloutStatus {
    /// The status of a rollout, which a new one does not have yet.
    pub fn from_rollout(rollout: &Resource) -> Arc<Self> {
        rollout.status.as_ref().and_then(|status| status.shared()).unwrap_or_default()
    }
}

/// The spec and status of a rollout whose stages are in effect; `None` for any other resource.
pub fn find_active(rollout: &Resource) -> Option<(&MeshRollout, &RolloutStatus)> {
    let both = rollout.spec::<MeshRollout>().zip(rollout.status::<RolloutStatus>());
    both.filter(|(spec, status)| status.phase.is_active() && !spec.abort)
}

/// Why no proxy gets the policies of a rollout.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnstagedPolicy {
    #[error("{} {} was written directly", .0.kind, .0.name)]
    Overwritten(Key),
    #[error("this control plane cannot read the new version of {0}")]
    Unreadable(String),
}

/// For each policy of a rollout, the stored and the new version. `namespace` is appended to the names, as for the copies in a
/// zone on Kubernetes.
///
/// # Errors
/// If a stored spec is neither the previous nor the new one. It can be the new one because Kubernetes, and the link to a zone,
/// may deliver the final write in parts.
pub fn list_changes<'a>(
    mesh: &str,
    policies: impl Iterator<Item = (&'a RolloutPolicy, &'a StagedPolicy)>,
    namespace: Option<&str>,
    find_stored: impl Fn(&Key) -> Option<&'a Arc<Resource>>,
) -> Result<Vec<Change>, UnstagedPolicy> {
    let suffix = namespace.map(|namespace| format!(".{namespace}")).unwrap_or_default();
    let changes = policies.map(|(policy, staged)| {
        let unreadable = || UnstagedPolicy::Unreadable(format!("{} {}", policy.kind, policy.name));
        let kind = registry::by_name(&policy.kind).filter(|kind| explain_unstageable(*kind).is_none());
        let key = Key::new(kind.ok_or_else(unreadable)?, mesh, &format!("{}{suffix}", staged.name));
        let spec = policy.spec.clone().map(|spec| key.kind.codec.admit(spec)).transpose().map_err(|_| unreadable())?;
        let before = find_stored(&key).cloned();
        let version = before.as_deref().map(|stored| PolicyVersion::from(stored).spec);
        if version.as_ref() != staged.previous.as_ref().map(|it| &it.spec)
            && before.as_ref().map(|it| &it.spec) != spec.as_ref()
        {
            return Err(UnstagedPolicy::Overwritten(key));
        }
        let meta = Meta { labels: staged.labels.clone(), ..Meta::new(Timestamp::UNIX_EPOCH) };
        let after = spec.map(|spec| Arc::new(Resource { key: key.clone(), meta, spec, status: None }));
        Ok(Change { key, before, after })
    });
    changes.collect()
}
