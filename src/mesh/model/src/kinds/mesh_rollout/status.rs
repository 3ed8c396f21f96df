//! The progress of a rollout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::{MeshRollout, StagedPolicy};
use crate::kinds::conditions::{Condition, READY};
use crate::{Resource, Timestamp};

/// The progress of a rollout. It has all that a new leader needs to continue it.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStatus {
    /// Whether it goes on, or how it has ended.
    pub phase: RolloutPhase,
    /// What it waits for, or why it has ended.
    pub message: String,
    /// The calls and proxies because of which it was reverted.
    pub problems: Vec<String>,
    /// The zones, policies and stages that were not tested.
    pub notes: BTreeSet<String>,
    /// The calls that the change applies to, and that its stages have not exercised.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
    /// The stages that have begun.
    pub stages: Vec<StageProgress>,
    /// The proxies of these stages, by zone.
    pub members: BTreeMap<String, StageMembers>,
    /// One item for each of `spec.policies`.
    pub policies: Vec<StagedPolicy>,
    /// The user who made the change.
    pub author: Option<String>,
    /// When its first stage began, in RFC 3339.
    #[schemars(with = "Option<String>")]
    pub start_time: Option<Timestamp>,
    /// When its controller last wrote this status, in RFC 3339.
    #[schemars(with = "Option<String>")]
    pub update_time: Option<Timestamp>,
    /// When it ended, in RFC 3339.
    #[schemars(with = "Option<String>")]
    pub end_time: Option<Timestamp>,
    /// When it last gave way to a waiting rollout, in RFC 3339.
    #[schemars(with = "Option<String>")]
    pub requeue_time: Option<Timestamp>,
    /// A hash of the spec that this status describes. Automatic rollouts and copies have none.
    pub plan_hash: Option<String>,
}

/// `Pending` before the first stage, `Progressing`, or `Paused` while it needs an operator. Only a `Completed` rollout has given
/// its policies to all proxies. One is `Reverted` because of failures, `Aborted` by a user, or `Superseded` by a later write.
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
    /// Whether it added no proxy, and so continues the stage before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
    /// Whether it has a proxy of each affected zone, and of each affected workload with calls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub covering: bool,
}

/// The calls of a stage, and those that they are compared with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StageCounts {
    /// The calls that its proxies made or received; in a stage with a weight, the calls to that backend.
    pub staged: CallCounts,
    /// The same calls before the rollout.
    pub before: CallCounts,
    /// The same calls at the other proxies, or to the other backends.
    pub others: CallCounts,
}

/// Requests and TCP connections.
#[skip_serializing_none]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallCounts {
    /// All of them.
    pub total: u64,
    /// The calls that failed or were denied.
    pub failed: u64,
    /// The calls that got a 4xx status from the application.
    #[serde(default)]
    pub client_errors: u64,
    /// The 90th percentile of the latency in milliseconds; of several zones, the highest.
    #[serde(default)]
    pub p90_ms: Option<u32>,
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
        if self.all {
            f.write_str("all proxies")
        } else {
            f.write_str(&crate::names::list_first(&self.proxies, NAMED_MAX))
        }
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
    /// The status of a rollout. A new one has the default status, and so has one that was edited.
    pub fn from_rollout(rollout: &Resource) -> Arc<Self> {
        let stored: Option<Arc<Self>> = rollout.status.as_ref().and_then(|status| status.shared());
        stored.filter(|status| rollout.spec().is_some_and(|spec| status.describes(spec))).unwrap_or_default()
    }

    /// Whether the spec has not been edited since this status was written.
    pub fn describes(&self, spec: &MeshRollout) -> bool {
        self.plan_hash.as_ref().is_none_or(|hash| *hash == spec.hash_plan())
    }

    /// Whether proxies keep the previous version of a stored policy because of this rollout.
    pub fn holds_policies(&self) -> bool {
        self.policies.iter().any(|policy| policy.held)
    }

    /// Ends the rollout. Unless it is completed, it continues to hold its policies back.
    pub fn end(&mut self, phase: RolloutPhase, message: impl Into<String>, now: Timestamp) {
        (self.phase, self.message, self.end_time) = (phase, message.into(), Some(now));
        if matches!(phase, RolloutPhase::Completed | RolloutPhase::Superseded) {
            self.release_policies();
        }
    }

    /// The condition `Ready` on Kubernetes. Its reason is the phase.
    pub fn to_condition(&self) -> Condition {
        let build = match self.phase {
            RolloutPhase::Completed => Condition::holds,
            phase if phase.has_ended() => Condition::fails,
            _ => Condition::undecided,
        };
        // The message of a running stage changes all the time.
        let message = match self.phase {
            RolloutPhase::Progressing => format!("it is in stage {}", self.stages.len()),
            _ => Vec::from_iter([&self.message].into_iter().chain(&self.problems).map(String::as_str)).join("; "),
        };
        build(READY, &format!("{:?}", self.phase), crate::shortened(message))
    }

    /// Stops holding its policies back.
    pub fn release_policies(&mut self) {
        self.policies.iter_mut().for_each(|policy| policy.held = false);
    }
}

/// The spec and status of a rollout whose stages are in effect; `None` for any other resource.
pub fn find_active(rollout: &Resource) -> Option<(&MeshRollout, &RolloutStatus)> {
    let both = rollout.spec::<MeshRollout>().zip(rollout.status::<RolloutStatus>());
    both.filter(|(spec, status)| status.phase.is_active() && !spec.abort && status.describes(spec))
}
