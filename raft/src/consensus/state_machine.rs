//! Applies committed log entries to the state, and publishes the new state to watchers through the change feed.
//!
//! Applying entries must not block or do I/O: openraft applies all entries in one task, and every writer waits for that
//! task. Snapshots are written from a clone of the state, which is cheap because the clone shares data with the original.

use std::io;
use std::num::NonZero;
use std::sync::{Arc, Mutex, PoisonError};

use openraft::storage::RaftStateMachine;
use openraft::{EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, RaftSnapshotBuilder, RaftTypeConfig, Snapshot};
use store::{Feed, State};
use tokio::sync::watch;
use tracing::field::Empty;

use crate::consensus::compaction::Growth;
use crate::format::codec::CodecError;
use crate::format::raft_types::{
    Command, Entry, LogId, Membership, Outcome, Response, SnapshotMeta, StorageError, TypeConfig,
};
use crate::format::snapshot_file::{Contents, SnapshotFile};
use crate::security::key_file::ClusterKeys;
use crate::storage::fs::{self, invalid};
use crate::storage::log::storage_error;
use crate::storage::purge_gate::{PurgeGate, PurgeLimit};
use crate::storage::removed::Removed;
use crate::storage::snapshot::{self, SnapshotDir};

/// The newest snapshot, shared between the state machine and the snapshot builders.
type CurrentSnapshot = Arc<Mutex<Option<(SnapshotMeta, SnapshotFile)>>>;

/// The replicated [`State`], and the ID of the last log entry that was applied to it.
#[derive(Debug)]
pub(crate) struct StateMachine {
    state: State,
    applied: Option<LogId>,
    membership: Membership,
    feed: Arc<Feed>,
    keys: ClusterKeys,
    snapshots: SnapshotDir,
    current: CurrentSnapshot,
    purge_limit: Arc<PurgeLimit>,
    growth: watch::Sender<Growth>,
    removed: Removed,
}

impl StateMachine {
    /// Loads the newest snapshot. Returns the state machine and the feed that it publishes to.
    ///
    /// # Errors
    /// Disk I/O errors. A corrupted snapshot is reported as [`io::ErrorKind::InvalidData`].
    pub(crate) fn open(snapshots: SnapshotDir, keys: ClusterKeys) -> io::Result<(Self, Arc<Feed>)> {
        let (state, meta, current) = match snapshots.newest()? {
            None => (State::new(), SnapshotMeta::default(), None),
            Some(file) => {
                // The replica is not serving requests yet, so use all CPU cores to read the snapshot.
                let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
                let Contents { meta, state } = snapshot::read_on(&file, &keys.current(), threads)?;
                (state, meta.clone(), Some((meta, file)))
            }
        };
        let feed = Arc::new(Feed::new(state.clone()));
        let machine = Self {
            state,
            applied: meta.last_log_id,
            membership: meta.last_membership,
            feed: Arc::clone(&feed),
            keys,
            snapshots,
            purge_limit: Arc::new(PurgeLimit::upto(meta.last_log_id)),
            current: Arc::new(Mutex::new(current)),
            growth: watch::Sender::default(),
            removed: Removed::default(),
        };
        Ok((machine, feed))
    }

    /// The removed replicas; updated as membership changes are applied.
    pub(crate) fn removed(&self) -> Removed {
        self.removed.clone()
    }

    /// The gate that keeps the log from being purged beyond the newest snapshot.
    pub(crate) fn purge_gate(&self) -> PurgeGate {
        self.purge_limit.purge_gate()
    }

    pub(crate) fn growth(&self) -> watch::Receiver<Growth> {
        self.growth.subscribe()
    }

    /// The last applied entry.
    pub(crate) fn applied(&self) -> Option<LogId> {
        self.applied
    }

    fn commit(&mut self, command: &Command, term: u64) -> Result<Vec<Outcome>, CodecError> {
        let command = command.decode(&self.keys.current())?;
        Ok(command.txns.iter().map(|txn| self.state.apply(txn, command.at, term)).collect())
    }
}

fn snapshot_error(verb: ErrorVerb, error: &io::Error) -> StorageError {
    storage_error(verb, ErrorSubject::Snapshot(None), error)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), StorageError> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Response>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let before = self.state.revision();
        let span = tracing::info_span!(parent: None, "apply_batch", first_revision = Empty, revision = Empty).entered();
        let mut responses = Vec::new();
        for entry in entries {
            let outcomes = match &entry.payload {
                EntryPayload::Blank => Vec::new(),
                EntryPayload::Normal(command) => {
                    self.growth.send_if_modified(|growth| growth.add(entry.log_id.index, command.len() as u64));
                    self.commit(command, entry.log_id.leader_id.term).map_err(|error| {
                        tracing::error!(%error, index = entry.log_id.index, "could not apply a log entry, stopping the replica");
                        storage_error(ErrorVerb::Read, ErrorSubject::Apply(entry.log_id), &invalid(error))
                    })?
                }
                EntryPayload::Membership(members) => {
                    let members = Membership::new(Some(entry.log_id), members.clone());
                    self.removed.changed(&self.membership, &members);
                    self.membership = members;
                    Vec::new()
                }
            };
            self.applied = Some(entry.log_id);
            responses.push(Response { outcomes });
        }
        if self.state.revision() != before {
            span.record("first_revision", before.0.cast_signed() + 1);
            span.record("revision", self.state.revision().0.cast_signed());
            self.feed.publish(self.state.clone());
        }
        Ok(responses)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let last = self.applied.map_or((0, 0), |id| (id.leader_id.term, id.leader_id.node_id));
        let index = self.applied.map_or(0, |id| id.index);
        SnapshotBuilder {
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
                snapshot_id: format!("{}-{}-{index}", last.0, last.1),
            },
            state: self.state.clone(),
            keys: self.keys.clone(),
            snapshots: self.snapshots.clone(),
            current: Arc::clone(&self.current),
            purge_limit: Arc::clone(&self.purge_limit),
            growth: self.growth.clone(),
        }
    }

    async fn begin_receiving_snapshot(
        &mut self,
    ) -> Result<Box<<TypeConfig as RaftTypeConfig>::SnapshotData>, StorageError> {
        self.snapshots.receive().map(Box::new).map_err(|e| snapshot_error(ErrorVerb::Write, &e))
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, received: Box<SnapshotFile>) -> Result<(), StorageError> {
        let keys = self.keys.current();
        let snapshots = self.snapshots.clone();
        let wanted = meta.clone();
        let installed = fs::run_blocking(move || {
            let contents = snapshot::read(&received, &keys)?;
            if contents.meta.last_log_id != wanted.last_log_id {
                return Err(invalid(CodecError::Corrupted(
                    "the received snapshot does not match its header".to_owned(),
                )));
            }
            let file = snapshots.keep(*received, &contents.meta)?;
            Ok((contents, file))
        });
        let (contents, file) = installed.await.map_err(|error| {
            self.purge_limit.fail();
            snapshot_error(ErrorVerb::Write, &error)
        })?;
        self.purge_limit.advance(contents.meta.last_log_id);
        self.applied = contents.meta.last_log_id;
        self.removed.changed(&self.membership, &contents.meta.last_membership);
        self.membership = contents.meta.last_membership.clone();
        self.state = contents.state;
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Some((contents.meta, file));
        self.feed.publish(self.state.clone());
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<TypeConfig>>, StorageError> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Ok(current.map(|(meta, file)| Snapshot { meta, snapshot: Box::new(file) }))
    }
}

/// Writes a snapshot of one state.
#[derive(Debug)]
pub(crate) struct SnapshotBuilder {
    meta: SnapshotMeta,
    state: State,
    keys: ClusterKeys,
    snapshots: SnapshotDir,
    current: CurrentSnapshot,
    purge_limit: Arc<PurgeLimit>,
    growth: watch::Sender<Growth>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<TypeConfig>, StorageError> {
        let meta = self.meta.clone();
        let state = self.state.clone();
        let keys = self.keys.current();
        let snapshots = self.snapshots.clone();
        let file = fs::run_blocking(move || snapshots.write(&meta, &state, &keys))
            .await
            .map_err(|e| snapshot_error(ErrorVerb::Write, &e))?;
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        // A newer snapshot from the leader may have been installed in the meantime.
        if current.as_ref().is_none_or(|(meta, _)| meta.last_log_id <= self.meta.last_log_id) {
            *current = Some((self.meta.clone(), file.clone()));
        }
        drop(current);
        let bytes = file.len().map_err(|e| snapshot_error(ErrorVerb::Read, &e))?;
        self.growth.send_modify(|growth| growth.snapshot_bytes = bytes);
        self.purge_limit.advance(self.meta.last_log_id);
        Ok(Snapshot { meta: self.meta.clone(), snapshot: Box::new(file) })
    }
}
