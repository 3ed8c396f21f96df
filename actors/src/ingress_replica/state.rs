//! The state machine of an ingress replica: applies log entries, and produces views of the mesh.

use std::sync::Arc;

use imbl::OrdMap;
use model::{Change, Key, Kri, Resource};
use store::Revision;
use tokio::time::Instant;
use xds::{MeshView, Touched, WorkloadIdentity};

use crate::context::SharedContext;
use crate::ingress_feed::{LogEntry, ReplicatedResource, UnreadableEntry};
use crate::propagation::{RevisionEffect, ViewChanges};
use crate::publisher::{Expected, PublishedView};

/// The state that results from applying all entries so far.
pub(super) struct AppliedState {
    /// The last entry, without its resources.
    pub(super) last: LogEntry,
    resources: OrdMap<Key, Arc<Resource>>,
    view: Arc<MeshView>,
    expected: Expected,
    /// The resources that the last entry changed; `None` if that entry was the first.
    changed: Option<Arc<[Key]>>,
}

impl AppliedState {
    /// Applies the JSON of an entry to the previous state, if there is one. `position` must be greater than that of all
    /// earlier entries.
    pub(super) fn after(previous: Option<&Self>, json: &[u8], position: u64) -> Result<Self, UnreadableEntry> {
        let mut entry: LogEntry =
            serde_json::from_slice(json).map_err(|e| UnreadableEntry(format!("an entry ({e})")))?;
        let mut resources = previous.map(|previous| previous.resources.clone()).unwrap_or_default();
        let mut changes = Vec::new();
        for deleted in std::mem::take(&mut entry.deleted) {
            let key = deleted.key(&entry.mesh)?;
            changes.push(Change { before: resources.remove(&key), key, after: None });
        }
        for put in std::mem::take(&mut entry.put) {
            let after = Arc::new(put.resource(&entry.mesh, position)?);
            let before = resources.insert(after.key.clone(), Arc::clone(&after));
            changes.push(Change { key: after.key.clone(), before, after: Some(after) });
        }
        let view = match previous.filter(|previous| previous.last.settings == entry.settings) {
            Some(previous) => previous.view.fold(&changes).0,
            None => MeshView::build(&entry.mesh, resources.values(), &entry.settings),
        };
        let expected = expected(&entry, previous.map(|previous| &previous.expected))?;
        let changed = previous.map(|_| changes.into_iter().map(|change| change.key).collect());
        Ok(Self { last: entry, resources, view: Arc::new(view), expected, changed })
    }

    /// The JSON of a single entry that contains this whole state.
    pub(super) fn snapshot(&self) -> serde_json::Result<Vec<u8>> {
        let put = self.resources.values().map(|resource| ReplicatedResource::from_resource(resource)).collect();
        serde_json::to_vec(&LogEntry { put, ..self.last.clone() })
    }

    /// Publishes the view for the local Envoy. The view's revision is `position`, the replica's own count of applied entries.
    /// The control plane's revision is not used, because it decreases when the store is restored from a backup.
    pub(super) fn publish(&self, shared: &SharedContext, position: u64) {
        let revision = Revision(position);
        let mut changes = ViewChanges::new(revision);
        match self.changed.clone() {
            Some(changed) => {
                changes.steps.push(RevisionEffect { first: revision, revision, touched: Touched::All, changed })
            }
            None => changes.snapshot_revision = Some(revision),
        }
        let published = PublishedView {
            view: Arc::clone(&self.view),
            with_host_names: OrdMap::new(),
            failing_names: Default::default(),
            rebuilt: None,
            number: position,
            revision,
            touched: Touched::All,
            committed_at: clock::now(),
            identity_epoch: 0,
            folded_at: Instant::now(),
            propagation: metrics::Histogram::noop(),
            expected: Some(self.expected.clone()),
        };
        shared.publisher(self.view.mesh()).publish(&Arc::new(published), &changes);
    }
}

fn expected(entry: &LogEntry, previous: Option<&Expected>) -> Result<Expected, UnreadableEntry> {
    let mut next = Expected { identity: None, admin: entry.admin.clone(), fingerprint: entry.fingerprint };
    if let Some(record) = entry.identity.clone() {
        let mesh_identity = Kri::parse(&record.mesh_identity).ok_or(UnreadableEntry(record.mesh_identity))?;
        next.identity =
            Some(Arc::new(WorkloadIdentity { mesh_identity, spiffe_id: record.spiffe_id, source: record.source }));
    }
    // Reuse the previous `Arc`s if their values are equal, because configuration generation detects unchanged inputs by pointer
    // equality.
    let same = previous.filter(|previous| previous.identity == next.identity && previous.admin == next.admin);
    Ok(same.map_or(next, |same| Expected { fingerprint: entry.fingerprint, ..same.clone() }))
}
