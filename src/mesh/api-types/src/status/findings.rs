//! `GET /findings`: the problems of `/check` that have lasted, with their start and end. The ledger stores a [`Finding`] in this
//! form, and zones send it to their global control plane.
//!
//! [`Finding`]: crate::checks::Finding

use model::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::checks::{CheckSeverity, codes};
use crate::{NamedResource, ProblemDetail, UnreachablePeer};

/// The open findings with root causes first, and then the ended ones, newest first.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct FindingList {
    pub items: Vec<RecordedFinding>,
    /// The zones that did not answer.
    pub unknown: Vec<UnreachablePeer>,
}

/// A problem that has lasted. Its texts describe it as it was at its start; `/check` has the current state.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Finding")]
pub struct RecordedFinding {
    /// The ID is the same each time that the problem occurs.
    pub id: String,
    /// The `id` of the finding that is its root cause, or else its own. Notifications are grouped by it.
    pub incident: String,
    /// The code of the problem in `/check`.
    pub code: String,
    pub severity: CheckSeverity,
    /// The zone that has found it; empty for a global control plane.
    pub zone: String,
    /// Empty for a problem of a control plane.
    pub mesh: String,
    /// The resource that has the problem, by its name in `zone`.
    pub resource: Option<NamedResource>,
    /// The identifier of the service that has the problem, or `passthrough`.
    pub service: Option<String>,
    /// The identifier of the service whose failure causes this one.
    pub root_cause: Option<String>,
    /// How many proxies or replicas had the problem. `message` describes the first.
    pub count: usize,
    pub message: String,
    pub details: Vec<ProblemDetail>,
    pub remedy: String,
    /// The page and anchor in the manual.
    pub manual: String,
    /// In RFC 3339.
    #[schemars(with = "String")]
    pub start: Timestamp,
    /// In RFC 3339; absent while it is open.
    #[schemars(with = "Option<String>")]
    pub end: Option<Timestamp>,
}

impl RecordedFinding {
    /// Whether it is the effect of another finding.
    pub fn is_effect(&self) -> bool {
        self.incident != self.id
    }

    /// The value of the label `root_cause` in alerts and metrics: the service that causes it, or else its code.
    pub fn name_root_cause(&self) -> &str {
        self.root_cause.as_deref().or(self.service.as_deref()).unwrap_or(&self.code)
    }

    /// The resource and the message, in one line. The message about calls names their service itself.
    pub fn summarize(&self) -> String {
        let resource = self.resource.as_ref().filter(|_| !codes::is_about_calls(&self.code));
        let subject = resource.map(|it| format!("{} {}: ", it.kind, it.name)).unwrap_or_default();
        let others = if self.count > 1 { format!(" (and {} more)", self.count - 1) } else { String::new() };
        format!("{subject}{}{others}", self.message)
    }
}
