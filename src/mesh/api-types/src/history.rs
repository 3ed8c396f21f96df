//! The bodies of `GET /history` and `GET /history/{revision}`.
//!
//! A [`HistoryEntry`] is also the first line of a stored record, so every later release must be able to read it.

use model::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{Excerpt, FieldChange, NamedResource, UnreachablePeer};

/// Writes of users, newest first.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct HistoryPage {
    /// The number of entries on all pages.
    pub total: usize,
    pub items: Vec<HistoryEntry>,
    /// The URL of the next page.
    pub next: Option<String>,
    /// The zones that did not answer. Their writes are missing.
    pub unknown: Vec<UnreachablePeer>,
    /// What is not known or not shown, in sentences.
    pub notes: Vec<String>,
}

/// One write of a user.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    /// The revision of the write. On Kubernetes, where replicas share no revisions, it is the number of the entry.
    pub revision: u64,
    /// The zone in which it was written; only set by a global control plane. Revision and name are those in the zone.
    pub zone: Option<String>,
    /// When it was written, in RFC 3339.
    #[schemars(with = "String")]
    pub time: Timestamp,
    pub action: HistoryAction,
    #[serde(flatten)]
    pub resource: NamedResource,
    /// The user who wrote it. Anonymous clients are not told.
    pub author: Option<String>,
    /// The ID of the user token with which it was written, if the author used one.
    pub token: Option<String>,
    /// The IP address of that user's connection. It is unknown for writes through Kubernetes.
    pub address: Option<String>,
    /// The path of the request, unless it was a plain write of the resource.
    pub via: Option<String>,
    /// The first five fields that an update changed.
    pub fields: Vec<String>,
    /// The other resources of the same write, such as the policies of a deleted mesh.
    pub also: Vec<CascadeCount>,
    /// The `revision` for `/propagation`. Absent on Kubernetes, and for a write in a zone.
    pub propagation_revision: Option<u64>,
}

/// What happened to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum HistoryAction {
    Created,
    Updated,
    Deleted,
    /// Sent by a newer release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// How many further resources of a kind a write has changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CascadeCount {
    pub action: HistoryAction,
    #[serde(rename = "type")]
    pub kind: String,
    pub count: usize,
}

/// One write of a user, with the versions of its resource.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HistoryChange {
    pub entry: HistoryEntry,
    /// The other resources that the user wrote in the same revision. Each has its own entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<NamedResource>,
    /// The resource before the write, as in the body of `PUT`; absent if it was created.
    pub before: Option<Value>,
    /// The resource after the write; absent if it was deleted.
    pub after: Option<Value>,
    /// The fields that an update changed.
    pub differences: Excerpt<FieldChange>,
    /// Why the versions are missing or incomplete.
    pub withheld: Option<String>,
    /// Whether the resource is still as this write left it.
    pub current: bool,
    /// The way back to `before`.
    pub undo: Rollback,
    /// The way back to `after`.
    pub restore: Rollback,
}

/// The way back to a version. It has one of its fields.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rollback {
    /// Why there is none, and what to do instead.
    pub refused: Option<String>,
    pub write: Option<RollbackWrite>,
}

/// A write for `POST /preview`, and then for `PUT` or `DELETE`.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RollbackWrite {
    pub verb: RollbackVerb,
    #[serde(flatten)]
    pub resource: NamedResource,
    /// What to apply: the body of `PUT`, or with `kubectl` an object.
    pub document: Option<Value>,
    /// Whether the resource does not exist now.
    pub create: bool,
    /// The value of `If-Match`, with which the write fails if the resource changes meanwhile.
    pub if_match: u64,
    /// Set if the write has to go through Kubernetes.
    pub kubectl: Option<KubectlWrite>,
    /// The resources that were deleted with a Mesh. Send them after `document` to `POST /apply`, with `skipDefaults`.
    pub contents: Option<Vec<Value>>,
    /// What was deleted with a Mesh and does not come back, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_restored: Vec<String>,
}

/// The list of `POST /preview` that takes the write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum RollbackVerb {
    Apply,
    Delete,
    /// Sent by a newer release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// A write with kubectl.
#[skip_serializing_none]
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct KubectlWrite {
    /// The command line.
    pub command: String,
    /// The YAML for its standard input. Fields that have to be removed are `null`.
    pub manifest: Option<String>,
}

impl HistoryPage {
    /// Merges the entries of a zone by their time. Each control plane keeps its own order, whatever its clocks did.
    pub fn add_zone(&mut self, zone: &str, other: Self) {
        let mut known = std::mem::take(&mut self.items).into_iter().peekable();
        for mut entry in other.items {
            entry.set_zone(zone);
            self.items.extend(std::iter::from_fn(|| known.next_if(|known| known.time >= entry.time)));
            self.items.push(entry);
        }
        self.items.extend(known);
        self.total = self.total.saturating_add(other.total);
        self.notes.extend(other.notes.iter().map(|note| format!("Zone {zone}: {note}")));
    }
}

impl HistoryEntry {
    /// Marks it as an entry of this zone, whatever zone and revision for `/propagation` the zone has claimed.
    pub fn set_zone(&mut self, zone: &str) {
        (self.zone, self.propagation_revision) = (Some(zone.to_owned()), None);
    }
}

impl HistoryAction {
    /// Its name in JSON, such as `created`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Updated => "updated",
            Self::Deleted => "deleted",
            Self::Unknown => "unknown",
        }
    }
}

impl HistoryChange {
    /// Replaces both rollbacks by a refusal with this reason.
    pub fn refuse_rollback(&mut self, reason: &str) {
        (self.undo, self.restore) = (Rollback::refuse(reason), Rollback::refuse(reason));
    }

    /// Removes the content of the resource, and states the reason instead.
    pub fn withhold(&mut self, reason: &str) {
        (self.before, self.after, self.differences) = (None, None, Excerpt::new([]));
        self.withheld = Some(reason.to_owned());
        self.refuse_rollback(reason);
    }
}

impl Rollback {
    /// A rollback that is not possible for this reason.
    pub fn refuse(reason: impl ToString) -> Self {
        Self { refused: Some(reason.to_string()), write: None }
    }
}
