//! `GET /policies/_states`: the policies of all kinds, and whether they are in effect.

use std::collections::BTreeMap;

use model::FaultReason;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Excerpt, NamedResource, UnappliedStatus, UnreachablePeer};

/// A page of policies.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PolicyStateList {
    /// The number of items on all pages.
    pub total: usize,
    pub items: Vec<PolicyStateItem>,
    /// The URL of the next page.
    pub next: Option<String>,
    /// The number of policies in each state, without the filter `state`.
    #[schemars(with = "BTreeMap<String, usize>")]
    pub counts: BTreeMap<PolicyState, usize>,
    /// The replicas and zones that did not answer. Their faults are missing.
    pub unknown: Vec<UnreachablePeer>,
}

/// A policy and its state.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyStateItem {
    #[serde(flatten)]
    pub resource: NamedResource,
    pub state: PolicyState,
    /// The proxies that it selects, in words; empty if it is not a valid policy.
    pub target: String,
    /// The targets of `spec.to`, in words.
    pub to: Excerpt<String>,
    pub modification_time: String,
    /// Its faults, errors first.
    pub faults: Excerpt<PolicyFaultGroup>,
}

/// A fault. Of those that proxies of one zone have for the same reason, only the first is shown.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PolicyFaultGroup {
    pub first: UnappliedStatus,
    /// The number of such faults.
    pub count: usize,
    /// Whether it may be intended.
    pub warning: bool,
}

/// Whether a policy is in effect, worst first. `unknown`: no fault is known, but a replica or zone did not answer,
/// or a proxy of the mesh rejects its configuration for an unknown cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum PolicyState {
    Rejected,
    NotApplied,
    SelectsNothing,
    Warning,
    Shadow,
    Unknown,
    InEffect,
}

impl PolicyState {
    /// The state of a policy with this fault.
    pub fn from_fault(reason: FaultReason) -> Self {
        if reason == FaultReason::RejectedByEnvoy {
            Self::Rejected
        } else if reason.is_warning() {
            Self::Warning
        } else {
            Self::NotApplied
        }
    }
}
