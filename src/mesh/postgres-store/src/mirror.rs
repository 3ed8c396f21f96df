//! The copy of the table in memory, and the entries of the log that change it. No I/O.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Fault, FaultReason, Key, Resource, Timestamp};
use serde::{Deserialize, Serialize};
use store::{Change, ChangeBatch, Observation, Revision, State};

use crate::error::PostgresError;
use crate::format::FormatVersion;
use crate::head::Head;
use crate::row::{ResourceRow, RowKey, resource_key, row_key};

/// The rows that one or more revisions have changed: an entry of `store_log`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct RowChanges {
    #[serde(default)]
    format: FormatVersion,
    at: Timestamp,
    pub(crate) written: Vec<ResourceRow>,
    pub(crate) deleted: Vec<RowKey>,
}

impl RowChanges {
    /// The last change of each row.
    pub(crate) fn from_batches(batches: &[Arc<ChangeBatch>]) -> Self {
        let changes = batches.iter().flat_map(|batch| &batch.changes);
        let last: BTreeMap<_, _> = changes.map(|Change { key, after, .. }| (key, after)).collect();
        let at = batches.last().map(|batch| batch.at).unwrap_or_default();
        let mut rows = Self { format: FormatVersion::CURRENT, at, ..Self::default() };
        for (key, after) in last {
            match after {
                Some(resource) => rows.written.push(ResourceRow::from_resource(resource)),
                None => rows.deleted.push(row_key(key)),
            }
        }
        rows
    }
}

/// The table at one revision. Clones share their data.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mirror {
    pub(crate) state: State,
    pub(crate) faults: RowFaults,
}

/// Why rows could not be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowFaults(Arc<BTreeMap<Key, String>>);

impl RowFaults {
    fn note(&mut self, (resource, fault): (Resource, Option<String>)) -> Result<Resource, PostgresError> {
        let (key, Some(fault)) = (&resource.key, fault) else { return Ok(resource) };
        // It could be a list of revoked tokens. The reason could quote the secret.
        if key.kind.admin_only {
            return Err(PostgresError::Setup(format!(
                "cannot read {key}: repair or delete its row in the table resources"
            )));
        }
        tracing::warn!(%key, fault, "cannot read a row of the database");
        Arc::make_mut(&mut self.0).insert(key.clone(), fault);
        Ok(resource)
    }

    /// Lists the unreadable rows that have not been replaced or deleted since.
    pub(crate) fn unapplied(&self, state: &State) -> Vec<Fault> {
        let is_unreadable = |stored: &Arc<Resource>| stored.spec::<()>().or(stored.status()).is_some();
        let report = |(key, fault): (&Key, &String)| {
            let message = format!("cannot read its row in the database, apply it again or delete it: {fault}");
            Fault::new(key, FaultReason::InvalidResource, model::shortened(message))
        };
        self.0.iter().filter(|(key, _)| state.get(key).is_some_and(is_unreadable)).map(report).collect()
    }
}

impl Mirror {
    pub(crate) fn load(head: &Head, rows: Vec<ResourceRow>) -> Result<Self, PostgresError> {
        let mut resources = Vec::new();
        let mut faults = RowFaults::default();
        let mut unknown = BTreeMap::<_, usize>::new();
        for row in rows {
            let Some(decoded) = row.decode() else {
                *unknown.entry(row.kind).or_default() += 1;
                continue;
            };
            let mut resource = faults.note(decoded)?;
            if !model::kinds::config::is_history(&resource.key) {
                resource.meta.version = resource.meta.version.max(head.adopted);
            }
            resources.push(resource);
        }
        if !unknown.is_empty() {
            tracing::warn!(rows = ?unknown, "rows of types that Kuma 3.0 does not have are kept, but have no effect");
        }
        Ok(Self { state: State::restore(Revision(head.revision), resources), faults })
    }

    /// Applies the entries after its revision. `None` unless they lead to that of `head`: then the table must be read.
    pub(crate) fn replay(mut self, head: &Head, entries: &[String]) -> Option<Self> {
        if self.state.revision().0 + u64::try_from(entries.len()).ok()? != head.revision {
            return None;
        }
        for entry in entries {
            let RowChanges { at, written, deleted, .. } = serde_json::from_str(entry).ok()?;
            let mut observations: Vec<_> =
                deleted.iter().filter_map(resource_key).map(|key| Observation { key, resource: None }).collect();
            for decoded in written.iter().filter_map(ResourceRow::decode) {
                let resource = self.faults.note(decoded).ok()?;
                observations.push(Observation { key: resource.key.clone(), resource: Some(resource) });
            }
            self.state.observe(observations, at);
        }
        Some(self)
    }
}
