//! The record of one write. It is a Config, which all stores can keep, and which stays in its control plane.
//!
//! Its text has two lines of JSON: the [`HistoryEntry`], and the versions before and after. Lists parse only the first.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use analysis::preview::field_changes;
use api_types::{CascadeCount, FieldChange, HistoryAction, HistoryEntry};
use model::kinds::config::{HISTORY_PREFIX, Record, TextFormat, is_history, record_text};
use model::kinds::secret::is_internal;
use model::registry::{CONFIG, MESH};
use model::{Change, Key, Kind, Labels, Resource};
use server::limits::short_reason;
use store::{State, Txn};

use crate::version::{KeptContents, KeptVersion, is_same};

/// An entry is one line of a list. Further fields are only in the change itself.
const FIELDS_MAX: usize = 5;

/// Lets `kubectl get configmaps` select the records, or leave them out.
const LABEL: &str = "kuma.io/history";

/// Who made a write, and how.
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteOrigin<'a> {
    /// The name of the user.
    pub author: &'a str,
    /// The ID of the user token of the request, if it has one.
    pub token: Option<&'a str>,
    /// The IP address of the user's connection, if it is known.
    pub address: Option<IpAddr>,
    /// The path of the request, unless it was a plain write of the resource.
    pub via: Option<&'a str>,
}

/// Returns `None` if the history ignores the change.
fn classify(change: &Change) -> Option<HistoryAction> {
    match (&change.before, &change.after) {
        _ if !has_history(change.key.kind) || is_internal(&change.key) => None,
        (Some(before), Some(after)) => (!is_same(before, after)).then_some(HistoryAction::Updated),
        (None, after) => after.as_ref().map(|_| HistoryAction::Created),
        (Some(_), None) => Some(HistoryAction::Deleted),
    }
}

/// Whether users write resources of this kind.
pub fn has_history(kind: Kind) -> bool {
    !kind.read_only && !kind.path.is_empty()
}

/// Whether a change is more than a new status, or a repeated write.
pub fn is_recorded(change: &Change) -> bool {
    classify(change).is_some()
}

/// The versions before and after a write. `None` means that the resource did not exist.
pub(crate) type Versions = [Option<KeptVersion>; 2];

/// The fields in which they differ, if both exist.
pub(crate) fn differences(key: &Key, versions: &Versions) -> Vec<FieldChange> {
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
    pub(crate) entry: HistoryEntry,
    versions: Versions,
    /// Its position among the records of its revision.
    pub(crate) part: usize,
}

impl HistoryRecord {
    /// The record of a write, which is about the first of its changes that [`is_recorded`]; `None` if there is none.
    pub fn new<'a>(changes: impl IntoIterator<Item = &'a Change>, origin: WriteOrigin<'_>) -> Option<Self> {
        let mut changes = changes.into_iter().filter_map(|change| Some((classify(change)?, change)));
        let (action, Change { key, before, after }) = changes.next()?;
        let others = Vec::from_iter(changes);
        let mut counts = BTreeMap::new();
        others.iter().for_each(|(action, change)| *counts.entry((*action, change.key.kind.name)).or_default() += 1);
        let mut versions = [before, after].map(|version| version.as_deref().map(KeptVersion::new));
        // On Kubernetes, the webhook sees only the Mesh.
        if let [Some(mesh), None] = &mut versions
            && key.kind == MESH
            && !others.is_empty()
        {
            let deleted = others.iter().filter(|(_, it)| it.after.is_none() && it.key.mesh == key.name);
            mesh.contents = Some(KeptContents::new(deleted.filter_map(|(_, it)| it.before.as_deref())));
        }
        let entry = HistoryEntry {
            revision: 0,
            zone: None,
            time: clock::now(),
            action,
            resource: key.into(),
            author: Some(short_reason(&origin.author)),
            token: origin.token.map(|id| short_reason(&id)),
            address: origin.address.map(|address| address.to_string()),
            via: origin.via.map(str::to_owned),
            fields: differences(key, &versions).iter().take(FIELDS_MAX).map(|it| short_reason(&it.field)).collect(),
            also: counts
                .into_iter()
                .map(|((action, kind), count)| CascadeCount { action, kind: kind.to_owned(), count })
                .collect(),
            propagation_revision: None,
        };
        Some(Self { entry, versions, part: 0 })
    }

    /// Adds it to a transaction. If it has a revision, the transaction fails when that revision already has a record.
    pub(crate) fn add_to(&self, txn: Txn) -> Result<Txn, serde_json::Error> {
        let entry = serde_json::to_string(&self.entry)?;
        let id = match (self.entry.revision, self.part) {
            // Concurrent writes share no counter, so they cannot conflict.
            (0, _) => identity::token::short_hash(&entry),
            (revision, 0) => format!("{revision:08}"),
            (revision, part) => format!("{revision:08}-{part}"),
        };
        let record = Record::<String, TextFormat>::named(format!("{HISTORY_PREFIX}{id}"));
        let txn = if self.entry.revision == 0 { txn } else { txn.require_absent(record.key()) };
        let lines = format!("{entry}\n{}", serde_json::to_string(&self.versions)?);
        Ok(txn.put(record.key(), Labels::from([(LABEL.to_owned(), "true".to_owned())]), record.encode(&lines)?))
    }
}

/// A record in a state.
pub(crate) struct StoredRecord<'a> {
    pub(crate) key: &'a Key,
    pub(crate) entry: Arc<HistoryEntry>,
    /// The [`Versions`], as JSON.
    pub(crate) versions: &'a str,
}

/// Reads the records of a state, and parses only the entries that it did not see in the previous one.
#[derive(Default)]
pub(crate) struct RecordCache {
    /// The pointer identifies the Config that was parsed. It is weak, so that the versions in a deleted record are freed.
    entries: BTreeMap<Key, (Weak<Resource>, Arc<HistoryEntry>)>,
}

impl RecordCache {
    /// All records, newest first.
    pub(crate) fn read<'a>(&mut self, state: &'a State) -> Vec<StoredRecord<'a>> {
        self.entries.retain(|key, (parsed, _)| state.get(key).is_some_and(|it| Arc::as_ptr(it) == parsed.as_ptr()));
        let configs = state.list_kind(CONFIG).filter(|config| is_history(&config.key));
        let mut records: Vec<_> = configs.filter_map(|config| self.read_record(config)).collect();
        records.sort_by(|a, b| (b.entry.revision, &a.entry.resource).cmp(&(a.entry.revision, &b.entry.resource)));
        records
    }

    fn read_record<'a>(&mut self, config: &'a Arc<Resource>) -> Option<StoredRecord<'a>> {
        let key = &config.key;
        let (line, versions) = record_text(config)?.split_once('\n')?;
        if let Some((_, entry)) = self.entries.get(key) {
            return Some(StoredRecord { key, entry: Arc::clone(entry), versions });
        }
        let mut entry: HistoryEntry = serde_json::from_str(line).ok()?;
        if entry.revision == 0 {
            entry.revision = config.meta.version;
        }
        let entry = Arc::new(entry);
        self.entries.insert(key.clone(), (Arc::downgrade(config), Arc::clone(&entry)));
        Some(StoredRecord { key, entry, versions })
    }
}

/// The highest number in the name of a record.
pub(crate) fn last_number(state: &State) -> u64 {
    let numbers =
        state.list_kind(CONFIG).filter_map(|config| config.key.name.strip_prefix(HISTORY_PREFIX)?.parse().ok());
    numbers.max().unwrap_or_default()
}
