//! Recovery while the Raft group is down: creates a new group from a backup, from imported resources, or from the last
//! surviving replica.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use openraft::RaftLogReader;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use store::{Revision, State, Txn};

use crate::admin::backup_file::{self, BackupLosses};
use crate::errors::OpenError;
use crate::format::raft_types::{LogId, Membership, Replica, ReplicaId, SnapshotMeta, Vote, log_id};
use crate::format::record::LogIdRecord;
use crate::load::{GroupEntry, OpenedDir, read_disk};
use crate::open::blocking;
use crate::security::key_check::{load_keys, load_matching_keys};
use crate::security::pki_file::PkiFile;
use crate::security::trust::Pki;
use crate::settings::RaftSettings;
use crate::storage::data_dir::{DataDir, random_id};

/// A restore advances the revision counter by at least this much. Writes made after the backup are lost, but clients may
/// still remember their revisions and resource versions. The gap keeps the restored group from reusing those numbers.
const REVISIONS_SKIPPED: u64 = 1 << 24;

/// The result of [`restore`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredDirectory {
    /// The first revision of the new group.
    pub revision: Revision,
    /// `None` if the backup was read with its key.
    pub losses: Option<BackupLosses>,
}

/// Creates a data directory from a backup. The result is a single-replica group that other replicas can join. If there is
/// neither `settings.key_file` nor `cluster.keys` in the directory, the secrets are left out, and a new key is generated.
/// `amend` receives what was read, and returns a transaction that is applied on top of that state.
///
/// # Errors
/// If the directory is in use or not new, the key file is that of another group, or the backup cannot be read.
pub async fn restore(
    settings: &RaftSettings,
    backup: &Path,
    amend: impl FnOnce(&State, Option<&BackupLosses>) -> Txn + Send + 'static,
) -> Result<RestoredDirectory, OpenError> {
    let data_dir = settings.data_dir.clone();
    let key_file = settings.key_file.clone();
    let backup = backup.to_owned();
    blocking(move || {
        let dir = DataDir::open(&data_dir)?;
        if dir.id().is_some() {
            return Err(OpenError::Settings(format!(
                "data directory {} is not empty: choose a new one to restore the backup into",
                data_dir.display()
            )));
        }
        let (saved, losses) = read_backup(&dir, key_file.as_deref(), &backup)?;
        // Derive the revision from the clock, so that two restores of the same backup do not use the same revisions.
        let by_clock = clock::now().as_microsecond().unsigned_abs();
        let revision = Revision(by_clock.max(saved.revision().0 + REVISIONS_SKIPPED));
        let mut state = State::restore(revision, saved.iter().map(|resource| (**resource).clone()));
        let txn = amend(&state, losses.as_ref());
        state.apply(&txn, clock::now(), 0).map_err(|e| OpenError::Start(e.to_string()))?;
        create(dir, key_file.as_deref(), &state, None)?;
        Ok(RestoredDirectory { revision: state.revision(), losses })
    })
    .await
}

/// A key file that is configured, or that exists, must fit: a wrong path or copy is more likely than a lost key.
fn read_backup(
    dir: &DataDir,
    key_file: Option<&Path>,
    backup: &Path,
) -> Result<(State, Option<BackupLosses>), OpenError> {
    let failed = |error| OpenError::from_io(dir.path(), backup, error);
    let file = dir.keys(key_file);
    let remedy = if key_file.is_some() { "remove the setting" } else { "move it away" };
    let unusable = |problem: &str| OpenError::KeyUnusable {
        file: file.clone(),
        detail: format!("{problem}: use the keys of this backup, or {remedy} to restore everything but the Secrets"),
    };
    match load_keys(&file)? {
        None if key_file.is_some() => Err(unusable("is missing")),
        None => backup_file::read_without_key(backup).map(|(state, losses)| (state, Some(losses))).map_err(failed),
        Some(keys) => match backup_file::read(backup, &keys.current()).map_err(failed) {
            Err(OpenError::KeyLost { .. }) => Err(unusable("does not decrypt the backup")),
            read => Ok((read?, None)),
        },
    }
}

/// Creates a data directory that contains `state`. The result is a single-replica group that other replicas can join. An
/// earlier import is overwritten, unless a replica has already started in the directory. If the import is interrupted, no
/// replica can start in the directory until the import is repeated.
///
/// If `state` is `None`, only the settings and the directory are checked.
///
/// # Errors
/// If a replica has already run in the directory, or the settings configure this replica to join another replica's group.
pub async fn import(settings: RaftSettings, state: Option<State>) -> Result<(), OpenError> {
    // Only the replica that founds the group may import: importing on every machine would create several separate groups.
    if settings.peers.as_ref().map_or(settings.join.is_some(), |peers| peers.addresses.first() != Some(&peers.own)) {
        let what = "import only on the first replica of store.raft.peers, or on one without store.raft.join; the others \
                    get the data from it";
        return Err(OpenError::Settings(what.to_owned()));
    }
    blocking(move || {
        settings.peers.as_ref().map(crate::membership::bootstrap::others).transpose()?;
        let Some(state) = state else { return DataDir::check_unserved(&settings.data_dir) };
        let dir = DataDir::open_for_import(&settings.data_dir)?;
        let pki = settings.peers.as_ref().map(|peers| Pki::from_shared_secret(peers.secret.trim())).transpose();
        create(dir, settings.key_file.as_deref(), &state, pki.map_err(|e| OpenError::Start(e.to_string()))?)
    })
    .await
}

/// Initializes a new data directory with `state`. The replica's identity is written last, because it marks the directory as
/// complete.
fn create(dir: DataDir, key_file: Option<&Path>, state: &State, pki: Option<Pki>) -> Result<(), OpenError> {
    let id = random_id();
    let mut disk = read_disk(dir, key_file, &GroupEntry::default(), false, Some(id))?;
    if let Some(pki) = pki {
        let file = PkiFile { path: disk.dir.pki(), keys: disk.keys.current() };
        pki.save(&file).map_err(|e| OpenError::from_io(disk.dir.path(), &file.path, e))?;
    }
    reset_to_single_member(&mut disk, log_id(LogIdRecord { term: 1, replica: id, index: 1 }), 1, state)?;
    disk.dir.initialise(id, false)
}

/// Turns the last surviving replica of a group into a single-member group, and applies every entry in its log, committed or
/// not. Do not call this while a majority of the old group is alive, because the result would be two independent groups.
///
/// # Errors
/// If the directory is in use or unusable.
pub async fn recover_alone(settings: &RaftSettings) -> Result<Revision, OpenError> {
    let data_dir = settings.data_dir.clone();
    let key_file = settings.key_file.clone();
    let mut disk = blocking(move || {
        let dir = DataDir::open(&data_dir)?;
        if dir.id().is_none() {
            let path = data_dir.display();
            return Err(OpenError::Settings(format!("data directory {path} contains no replica to recover")));
        }
        load_matching_keys(&dir, &dir.keys(key_file.as_deref()))?;
        // Clear the expelled flag: the other replicas may have removed this replica from the group before they were lost.
        dir.set_expelled(false).map_err(|e| OpenError::from_io(&data_dir, &data_dir, e))?;
        read_disk(dir, key_file.as_deref(), &GroupEntry::default(), false, None)
    })
    .await?;
    let storage = |e: openraft::StorageError<ReplicaId>| OpenError::Start(e.to_string());
    let log = disk.log.get_log_state().await.map_err(storage)?;
    let next = disk.machine.applied().map_or(0, |id| id.index + 1);
    let entries = disk.log.try_get_log_entries(next..).await.map_err(storage)?;
    disk.machine.apply(entries).await.map_err(storage)?;
    let vote = disk.log.read_vote().await.map_err(storage)?.unwrap_or_default();
    let Some(last) = log.last_log_id.max(disk.machine.applied()) else {
        return Err(OpenError::Settings(
            "this replica never received any data from its group, so there is nothing to recover".to_owned(),
        ));
    };
    let term = vote.leader_id.term.max(last.leader_id.term);
    let (_, members) = disk.machine.applied_state().await.map_err(storage)?;
    blocking(move || {
        // Mark the other members as removed, so that they are rejected if they come back.
        disk.machine.removed().add(members.nodes().map(|(id, _)| *id).filter(|id| *id != disk.id));
        let file = disk.dir.removed();
        disk.machine.removed().save(&file).map_err(|e| OpenError::from_io(disk.dir.path(), &file, e))?;
        let state = disk.feed.snapshot();
        reset_to_single_member(&mut disk, last, term, &state)?;
        disk.dir.admit()?;
        Ok(state.revision())
    })
    .await
}

/// Makes this replica the only member of a group whose state is `state`. The snapshot is written before the log is purged,
/// so that a crash in between loses no data.
fn reset_to_single_member(disk: &mut OpenedDir, last: LogId, term: u64, state: &State) -> Result<(), OpenError> {
    let path = disk.dir.path().to_owned();
    let id = disk.id;
    let replicas = BTreeMap::from([(id, Replica::default())]);
    let group = openraft::Membership::new(vec![BTreeSet::from([id])], replicas);
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: Membership::new(Some(last), group),
        snapshot_id: format!("{}-{id}-{}-alone", last.leader_id.term, last.index),
    };
    let snapshots = disk.dir.snapshots();
    let failed = |error| OpenError::from_io(&path, &snapshots, error);
    disk.snapshots.write(&meta, state, &disk.keys.current()).map_err(failed)?;
    disk.log.restart_after(last, &Vote::new(term, id)).map_err(failed)
}
