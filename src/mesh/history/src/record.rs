//! The record of one write. It is a Config, which all stores can keep, and which stays in its control plane.
//!
//! Its text has two lines of JSON: the [`HistoryEntry`], and the versions before and after. Lists parse only the first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use answers::preview::{FieldChange, field_changes};
use model::kinds::config::{Config, HISTORY_PREFIX, is_history};
use model::kinds::secret::is_internal;
use model::registry::CONFIG;
use model::{Change, Key, Kind, Labels, Spec, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use server::limits::short_reason;
use store::{State, Txn};

use super::version::{KeptVersion, is_same};
use crate::control_plane::NamedResource;

/// An entry is one line of a list. Further fields are only in the change itself.
const FIELDS_MAX: usize = 5;

/// Lets `kubectl get configmaps` select the records, or leave them out.
const LABEL: &str = "kuma.io/history";

/// One write of a user.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HistoryEntry {
    /// The revision of the write. On Kubernetes, where replicas share no revisions, it is the number of the entry.
    pub(super) revision: u64,
    /// The zone in which it was written; only set by a global control plane. Revision and name are those in the zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) zone: Option<String>,
    /// When it was written, in RFC 3339.
    #[schemars(with = "String")]
    pub(super) time: Timestamp,
    pub(super) action: HistoryAction,
    #[serde(flatten)]
    pub(super) resource: NamedResource,
    /// The user who wrote it. Anonymous clients are not told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) author: Option<String>,
    /// The IP address of that user's connection. It is unknown for writes through Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<String>,
    /// The path of the request, unless it was a plain write of the resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) via: Option<String>,
    /// The first five fields that an update changed.
    pub(super) fields: Vec<String>,
    /// The other resources of the same write, such as the policies of a deleted mesh. Their versions are not kept.
    pub(super) also: Vec<CascadeCount>,
    /// The `revision` for `/propagation`. Absent on Kubernetes, and for a write in a zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) propagation_revision: Option<u64>,
}

/// What happened to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) enum HistoryAction {
    Created,
    Updated,
    Deleted,
}

impl HistoryAction {
    /// `None` if the history ignores the change.
    fn of(change: &Change) -> Option<Self> {
        match (&change.before, &change.after) {
            _ if !has_history(change.key.kind) || is_internal(&change.key) => None,
            (Some(before), Some(after)) => (!is_same(before, after)).then_some(Self::Updated),
            (None, after) => after.as_ref().map(|_| Self::Created),
            (Some(_), None) => Some(Self::Deleted),
        }
    }
}

/// How many further resources of a kind a write has changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(super) struct CascadeCount {
    pub(super) action: HistoryAction,
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) count: usize,
}

/// Whether users write resources of this kind.
pub fn has_history(kind: Kind) -> bool {
    !kind.read_only && !kind.path.is_empty()
}

/// Whether a change is more than a new status, or a repeated write.
pub fn is_recorded(change: &Change) -> bool {
    HistoryAction::of(change).is_some()
}

/// The versions before and after a write. `None` means that the resource did not exist.
pub(super) type Versions = [Option<KeptVersion>; 2];

/// The fields in which they differ, if both exist.
pub(super) fn differences(key: &Key, versions: &Versions) -> Vec<FieldChange> {
    match versions {
        [Some(before), Some(after)] if before.spec.is_null() == after.spec.is_null() => {
            field_changes(&before.document(key), &after.document(key), &[])
        }
        _ => Vec::new(),
    }
}

/// A record that is not stored yet.
pub struct HistoryRecord {
    /// Revision 0 stands for that of the transaction which stores it.
    pub(super) entry: HistoryEntry,
    versions: Versions,
}

impl HistoryRecord {
    /// The record of a write, which is about the first of its changes that [`is_recorded`]; `None` if there is none.
    pub fn new<'a>(
        changes: impl IntoIterator<Item = &'a Change>,
        author: &str,
        address: Option<IpAddr>,
    ) -> Option<Self> {
        let mut changes = changes.into_iter().filter_map(|change| Some((HistoryAction::of(change)?, change)));
        let (action, Change { key, before, after }) = changes.next()?;
        let mut counts = BTreeMap::new();
        changes.for_each(|(action, change)| *counts.entry((action, change.key.kind.name)).or_default() += 1);
        let versions = [before, after].map(|version| version.as_deref().map(KeptVersion::of));
        let entry = HistoryEntry {
            revision: 0,
            zone: None,
            time: Timestamp::now(),
            action,
            resource: key.into(),
            author: Some(short_reason(&author)),
            address: address.map(|address| address.to_string()),
            via: None,
            fields: differences(key, &versions).iter().take(FIELDS_MAX).map(|it| short_reason(&it.field)).collect(),
            also: counts
                .into_iter()
                .map(|((action, kind), count)| CascadeCount { action, kind: kind.to_owned(), count })
                .collect(),
            propagation_revision: None,
        };
        Some(Self { entry, versions })
    }

    /// Adds it to a transaction. With a revision it fails if that has a record.
    pub(super) fn add_to(&self, txn: Txn) -> Result<Txn, serde_json::Error> {
        let entry = serde_json::to_string(&self.entry)?;
        let key = |id: String| Key::global(CONFIG, &format!("{HISTORY_PREFIX}{id}"));
        let (key, txn) = match self.entry.revision {
            // Concurrent writes share no counter, so they cannot conflict.
            0 => (key(identity::token::short_hash(&entry)), txn),
            revision => {
                let key = key(format!("{revision:08}"));
                (key.clone(), txn.require_absent(key))
            }
        };
        let config = format!("{entry}\n{}", serde_json::to_string(&self.versions)?);
        Ok(txn.put(key, Labels::from([(LABEL.to_owned(), "true".to_owned())]), Spec::of(Config { config })?))
    }
}

/// A record in a state.
pub(super) struct StoredRecord<'a> {
    pub(super) key: &'a Key,
    pub(super) entry: HistoryEntry,
    /// The [`Versions`], as JSON.
    pub(super) versions: &'a str,
}

/// All records, newest first.
pub(super) fn stored(state: &State) -> Vec<StoredRecord<'_>> {
    let records = state.of_kind(CONFIG).filter(|config| is_history(&config.key)).filter_map(|config| {
        let (entry, versions) = config.spec::<Config>()?.config.split_once('\n')?;
        let mut entry: HistoryEntry = serde_json::from_str(entry).ok()?;
        if entry.revision == 0 {
            entry.revision = config.meta.version;
        }
        Some(StoredRecord { key: &config.key, entry, versions })
    });
    let mut records: Vec<_> = records.collect();
    records.sort_by_key(|record| Reverse(record.entry.revision));
    records
}

/// The highest number in the name of a record.
pub(super) fn last_number(state: &State) -> u64 {
    let numbers = state.of_kind(CONFIG).filter_map(|config| config.key.name.strip_prefix(HISTORY_PREFIX)?.parse().ok());
    numbers.max().unwrap_or_default()
}
