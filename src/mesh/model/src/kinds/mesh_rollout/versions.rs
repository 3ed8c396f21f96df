//! The two versions of each policy in a rollout: the baseline, and the new one.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;
use sha2::{Digest, Sha256};

use super::{RolloutEvidence, RolloutPolicy, explain_unstageable};
use crate::labels::EFFECT;
use crate::{Change, Key, Labels, Meta, Resource, Timestamp, registry};

/// How a policy of a rollout is stored, and what it replaces.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct StagedPolicy {
    /// The kind of the policy.
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// The stored name of the policy.
    pub name: String,
    /// The labels of the new version, with those that the control plane computes.
    pub labels: Labels,
    /// The version that was in effect when the rollout began; absent for a new policy.
    pub previous: Option<PolicyVersion>,
    /// The content of that version. Zones do not get it.
    pub baseline: Option<PolicyBaseline>,
    /// Whether the new version is already stored, and proxies outside the stages run the baseline instead.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
    /// Whether calls have tested it.
    pub evidence: RolloutEvidence,
}

/// The version of a policy that a rollout replaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyBaseline {
    /// All labels of the policy, including the computed ones.
    pub labels: Labels,
    /// The spec of the policy.
    pub spec: Value,
    /// When the policy was created, in RFC 3339.
    #[schemars(with = "String")]
    pub creation_time: Timestamp,
}

impl StagedPolicy {
    /// `labels` are those of the new version.
    pub fn new(key: &Key, labels: Labels, baseline: Option<&Resource>) -> Self {
        let keep = |policy: &Resource| PolicyBaseline {
            labels: policy.meta.labels.clone(),
            spec: serde_json::from_str(policy.spec.json()).unwrap_or_default(),
            creation_time: policy.meta.creation_time,
        };
        Self {
            kind: key.kind.name.to_owned(),
            name: key.name.to_string(),
            labels,
            previous: baseline.map(Into::into),
            baseline: baseline.map(keep),
            ..Self::default()
        }
    }

    /// The key of the policy in the store; `None` unless its kind can be staged.
    pub fn key(&self, mesh: &str) -> Option<Key> {
        let kind = registry::by_name(&self.kind).filter(|kind| explain_unstageable(*kind).is_none())?;
        Some(Key::new(kind, mesh, &self.name))
    }

    /// The baseline as a resource; `None` for a new policy.
    ///
    /// # Errors
    /// If the status lacks the baseline, or this release cannot read it.
    pub fn read_baseline(&self, key: &Key) -> Result<Option<Arc<Resource>>, UnstagedPolicy> {
        let read = |baseline: &PolicyBaseline| {
            // A later release may refuse to admit a version that an earlier one has stored.
            let spec = (key.kind.codec.decode)(baseline.spec.clone()).ok()?;
            let meta = Meta { labels: baseline.labels.clone(), ..Meta::new(baseline.creation_time) };
            Some(Arc::new(Resource { key: key.clone(), meta, spec, status: None }))
        };
        let unreadable = || UnstagedPolicy::Unreadable(format!("{} {}", key.kind, key.name));
        self.previous.as_ref().map(|_| self.baseline.as_ref().and_then(read).ok_or_else(unreadable)).transpose()
    }
}

/// Identifies a version of a policy in all replicas and zones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyVersion {
    /// A hash of the spec.
    pub spec: String,
    /// A hash of the labels. Copies of the policy in zones can have other labels.
    pub labels: String,
}

impl From<&Resource> for PolicyVersion {
    fn from(policy: &Resource) -> Self {
        let labels = serde_json::json!(policy.meta.labels).to_string();
        Self { spec: hash_text(policy.spec.json()), labels: hash_text(&labels) }
    }
}

pub(super) fn hash_text(text: &str) -> String {
    Sha256::digest(text).iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

/// Whether two versions of a policy differ at most in labels that no proxy depends on. `None` stands for no policy.
pub fn is_same_for_proxies(versions: [Option<&Arc<Resource>>; 2]) -> bool {
    let [first, second] = versions.map(|policy| policy.map(|it| (&it.spec, it.label(EFFECT))));
    first == second
}

/// Why no proxy gets the policies of a rollout.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnstagedPolicy {
    #[error("{} {} was written directly", .0.kind, .0.name)]
    Overwritten(Key),
    #[error("this control plane cannot read a version of {0}")]
    Unreadable(String),
}

impl RolloutPolicy {
    /// The new version as a resource with this key and these labels; `None` for a deletion.
    ///
    /// # Errors
    /// If this release cannot read the spec.
    pub fn read_version(&self, key: &Key, labels: &Labels) -> Result<Option<Arc<Resource>>, UnstagedPolicy> {
        let spec = self.spec.clone().map(|spec| key.kind.codec.admit(spec)).transpose();
        let spec = spec.map_err(|_| UnstagedPolicy::Unreadable(format!("{} {}", self.kind, self.name)))?;
        let meta = Meta { labels: labels.clone(), ..Meta::new(Timestamp::UNIX_EPOCH) };
        Ok(spec.map(|spec| Arc::new(Resource { key: key.clone(), meta, spec, status: None })))
    }
}

/// For each policy of a rollout, the version in effect and the new one. `namespace` is appended to the names, as for the copies
/// in a zone on Kubernetes.
///
/// # Errors
/// If the spec in effect is neither the previous nor the new one. It can be the new one because Kubernetes, and the link to a
/// zone, may deliver the final write in parts.
pub fn list_changes<'a, 'b>(
    mesh: &str,
    policies: impl Iterator<Item = (&'a RolloutPolicy, &'a StagedPolicy)>,
    namespace: Option<&str>,
    find_in_effect: impl Fn(&Key) -> Option<&'b Arc<Resource>>,
) -> Result<Vec<Change>, UnstagedPolicy> {
    let suffix = namespace.map(|namespace| format!(".{namespace}")).unwrap_or_default();
    let changes = policies.map(|(policy, staged)| {
        let unreadable = || UnstagedPolicy::Unreadable(format!("{} {}", policy.kind, policy.name));
        let kind = registry::by_name(&policy.kind).filter(|kind| explain_unstageable(*kind).is_none());
        let key = Key::new(kind.ok_or_else(unreadable)?, mesh, &format!("{}{suffix}", staged.name));
        let after = policy.read_version(&key, &staged.labels)?;
        let before = find_in_effect(&key).cloned();
        let version = before.as_deref().map(|stored| hash_text(stored.spec.json()));
        if version.as_ref() != staged.previous.as_ref().map(|it| &it.spec)
            && before.as_ref().map(|it| &it.spec) != after.as_ref().map(|it| &it.spec)
        {
            return Err(UnstagedPolicy::Overwritten(key));
        }
        Ok(Change { key, before, after })
    });
    changes.collect()
}
