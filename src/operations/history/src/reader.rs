//! Reads the writes that users made at this control plane.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use api_types::{Excerpt, HistoryChange, HistoryEntry, HistoryPage};
use model::labels::{self, LabelSubject, Site};
use model::registry::MESH;
use model::{Key, Meta, Resource, Timestamp};
use store::{State, Store, Txn};

use crate::filter::HistoryFilter;
use crate::record::{RecordCache, StoredRecord, Versions, differences};
use crate::retention::take_expired;
use crate::rollback::{self, RollbackTool};
use crate::version::KeptVersion;

const ON_KUBERNETES: &str = "Kubernetes does not tell the addresses of authors. Writes that bypass the admission webhook, such \
    as deletions of Secrets, are only in the audit log of Kubernetes.";

/// Reads the history in a store. Clones share the entries that were parsed so far.
#[derive(Clone)]
pub struct HistoryReader {
    store: Arc<dyn Store>,
    rollback_tool: RollbackTool,
    cache: Arc<Mutex<RecordCache>>,
}

impl HistoryReader {
    /// If the REST API is read-only on Kubernetes, rollbacks are written for kubectl.
    pub fn new(store: Arc<dyn Store>, is_api_read_only: bool) -> Self {
        let needs_kubectl = is_api_read_only && store.namespace_of_copies().is_some();
        let rollback_tool = if needs_kubectl { RollbackTool::Kubectl } else { RollbackTool::RestApi };
        Self { store, rollback_tool, cache: Arc::default() }
    }

    /// The newest `filter.count` entries that match, and the number of all matches.
    pub fn page(&self, state: &State, filter: &HistoryFilter) -> HistoryPage {
        let is_kubernetes = self.store.namespace_of_copies().is_some();
        let mut records = self.read_unexpired(state);
        records.retain(|record| filter.matches(&record.entry, is_kubernetes));
        HistoryPage {
            total: records.len(),
            items: records.iter().take(filter.count).map(|record| self.to_entry(record)).collect(),
            notes: Vec::from_iter(is_kubernetes.then(|| ON_KUBERNETES.to_owned())),
            ..HistoryPage::default()
        }
    }

    /// One write with both versions, their difference, and the rollback to each; `None` if the revision has no readable record. Of
    /// several resources it takes the first that matches the filter, or else the first.
    pub fn change(&self, state: &State, revision: u64, filter: &HistoryFilter) -> Option<HistoryChange> {
        let records = self.read_unexpired(state);
        let is_wanted = |entry: &HistoryEntry| entry.revision == revision && filter.readable.admits(&entry.resource);
        let all = Vec::from_iter(records.iter().enumerate().filter(|(_, record)| is_wanted(&record.entry)));
        let has_namespaces = self.store.namespace_of_copies().is_some();
        let &(position, _) = all.iter().find(|(_, it)| filter.matches(&it.entry, has_namespaces)).or(all.first())?;
        let entry = self.to_entry(&records[position]);
        let versions: Versions = serde_json::from_str(records[position].versions).ok()?;
        let key = entry.resource.key()?;
        let is_last = records[..position].iter().all(|newer| newer.entry.resource != entry.resource);
        let [before, after] = versions.each_ref().map(|version| version.as_ref().map(|it| it.document(&key)));
        let [mut undo, restore] =
            versions.each_ref().map(|version| rollback::plan(state, &key, version.as_ref(), self.rollback_tool));
        if let ([Some(mesh), None], Some(write)) = (&versions, undo.write.as_mut().filter(|_| key.kind == MESH)) {
            rollback::add_contents(state, write, mesh.contents.as_ref());
        }
        Some(HistoryChange {
            entry,
            others: all.iter().filter(|(at, _)| *at != position).map(|(_, it)| it.entry.resource.clone()).collect(),
            before,
            after,
            differences: Excerpt::new(differences(&key, &versions)),
            withheld: versions.iter().flatten().find_map(|version| version.omission).map(|why| why.to_string()),
            current: is_last && state.get(&key).map(|stored| KeptVersion::new(stored)) == versions[1],
            undo,
            restore,
        })
    }

    /// The policies before and after each write since a time, by its revision and resource. A write is left out if a version
    /// was not kept.
    pub fn list_policy_versions(&self, state: &State, since: Timestamp) -> BTreeMap<(u64, Key), Vec<Arc<Resource>>> {
        let read = |record: &StoredRecord<'_>| {
            let key = record.entry.resource.key().filter(|key| key.kind.is_policy)?;
            let versions: Versions = serde_json::from_str(record.versions).ok()?;
            let policies = versions.into_iter().flatten().map(|version| {
                let meta = Meta { labels: version.labels, ..Meta::new(record.entry.time) };
                let spec = key.kind.codec.admit(version.spec).ok().filter(|_| version.omission.is_none())?;
                Some(Arc::new(Resource { key: key.clone(), meta, spec, status: None }))
            });
            let policies = policies.collect::<Option<_>>()?;
            Some(((record.entry.revision, key), policies))
        };
        self.read_unexpired(state).iter().filter(|record| record.entry.time >= since).filter_map(read).collect()
    }

    /// The transaction that `kumactl rollback --before` would cause for a policy, for a trial. `None` if that is not known.
    pub fn plan_undo(&self, state: &State, revision: u64, key: &Key, site: &Site) -> Option<Txn> {
        let records = self.read_unexpired(state);
        let record = records.iter().find(|it| it.entry.revision == revision && it.entry.resource.is(key))?;
        let [before, _]: Versions = serde_json::from_str(record.versions).ok()?;
        let Some(before) = before else { return state.get(key).map(|_| Txn::new().delete(key.clone())) };
        let spec = key.kind.codec.admit(before.spec).ok().filter(|_| before.omission.is_none())?;
        let labels = match state.get(key) {
            Some(stored) => {
                let written = KeptVersion::new(stored).labels;
                let computed = stored.meta.labels.iter().filter(|(label, _)| written.get(label).is_none());
                computed.chain(before.labels.iter()).map(|(label, value)| (label.clone(), value.clone())).collect()
            }
            // On Kubernetes, they depend on the namespace of the object.
            None if self.store.namespace_of_copies().is_some() => return None,
            None => {
                labels::compute(&before.labels, &LabelSubject::new(key.kind, &spec, &key.mesh, &key.name), site).ok()?
            }
        };
        Some(Txn::new().put(key.clone(), labels, spec))
    }

    /// The leader deletes expired records only after two days, and never the newest one.
    fn read_unexpired<'a>(&self, state: &'a State) -> Vec<StoredRecord<'a>> {
        let mut records = self.cache.lock().unwrap_or_else(PoisonError::into_inner).read(state);
        take_expired(&mut records, clock::now());
        records
    }

    fn to_entry(&self, record: &StoredRecord<'_>) -> HistoryEntry {
        let propagation_revision = self.store.epoch().is_none().then_some(record.entry.revision);
        HistoryEntry { propagation_revision, ..HistoryEntry::clone(&record.entry) }
    }
}
