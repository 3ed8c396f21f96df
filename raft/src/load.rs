//! Loads the data directory of a replica, for a start or for an offline recovery.

use std::path::Path;
use std::sync::Arc;

use openraft::{EntryPayload, RaftLogReader};

use crate::consensus::state_machine::StateMachine;
use crate::errors::OpenError;
use crate::format::codec::CodecError;
use crate::format::raft_types::ReplicaId;
use crate::format::secret_encryption::Keyring;
use crate::health::HealthTracker;
use crate::latency::Latency;
use crate::rpc::message::JoinAccepted;
use crate::security::key_check::{load_keys, load_matching_keys, record_active_key};
use crate::security::key_file::ClusterKeys;
use crate::security::pki_file::PkiFile;
use crate::security::trust::Pki;
use crate::settings::Join;
use crate::storage::data_dir::{DataDir, NON_VOTING, random_id};
use crate::storage::flusher::Flusher;
use crate::storage::log::LogStore;
use crate::storage::snapshot::SnapshotDir;
use crate::storage::wal::Wal;

/// The information that a replica needs to join an existing group or to create a new group.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupEntry {
    /// The group to join.
    pub(crate) join: Option<Join>,
    /// The response of the group to the join token.
    pub(crate) accepted: Option<JoinAccepted>,
    /// The CA for a new group, derived from the shared secret of the peers.
    pub(crate) new_group_pki: Option<Pki>,
    pub(crate) non_voting: bool,
}

/// Everything that was loaded from the data directory, before Raft starts.
pub(crate) struct OpenedDir {
    pub(crate) dir: DataDir,
    pub(crate) id: ReplicaId,
    pub(crate) keys: ClusterKeys,
    pub(crate) pki: Option<Pki>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) log: LogStore,
    pub(crate) machine: StateMachine,
    pub(crate) feed: Arc<store::Feed>,
    pub(crate) fsync: Latency,
    pub(crate) health: HealthTracker,
    /// Whether the log has never been written to.
    pub(crate) pristine: bool,
}

impl OpenedDir {
    /// Records that the keys belong to this directory. A directory of an earlier release has no such record, so
    /// the keys must decrypt its log.
    pub(crate) async fn confirm_keys(&mut self, key_file: Option<&Path>) -> Result<(), OpenError> {
        let ring = self.keys.current();
        let file = self.dir.keys(key_file);
        if !self.dir.key_check().exists() {
            let next = self.machine.applied().map_or(0, |id| id.index + 1);
            for entry in self.log.try_get_log_entries(next..).await.map_err(|e| OpenError::Start(e.to_string()))? {
                if let EntryPayload::Normal(command) = &entry.payload
                    && let Err(error @ (CodecError::Corrupted(_) | CodecError::MissingKey(_))) = command.decode(&ring)
                {
                    return Err(OpenError::KeyUnusable { file, detail: format!("does not decrypt the log: {error}") });
                }
            }
        }
        let default = self.dir.keys(None);
        if default.canonicalize().is_ok_and(|default| file.canonicalize().is_ok_and(|file| file != default)) {
            tracing::warn!("store.raft.keyFile is set, but {} is still beside the data: delete it", default.display());
        }
        record_active_key(&self.dir, &ring).map_err(|e| OpenError::from_io(self.dir.path(), &self.dir.key_check(), e))
    }
}

/// Loads the data directory. If the directory is new, generates a random replica ID and stores it. If `provisional` is
/// given, a new directory uses that ID instead, and the caller must store the ID.
pub(crate) fn read_disk(
    mut dir: DataDir,
    key_file: Option<&Path>,
    entry: &GroupEntry,
    listens: bool,
    provisional: Option<ReplicaId>,
) -> Result<OpenedDir, OpenError> {
    let path = dir.path().to_owned();
    let failed = |file: &Path| {
        let path = path.clone();
        let file = file.to_owned();
        move |error| OpenError::from_io(&path, &file, error)
    };
    let keys = read_keys(&dir, &dir.keys(key_file), entry.accepted.as_ref())?;
    if dir.id().is_none() {
        record_active_key(&dir, &keys.current()).map_err(failed(&dir.key_check()))?;
    }
    let pki = read_pki(&dir, keys.current(), entry, listens)?;
    let id = match dir.id().or(provisional) {
        Some(id) => id,
        None => {
            let id = if entry.non_voting { random_id() | NON_VOTING } else { random_id() };
            dir.initialise(id, entry.accepted.is_some())?;
            id
        }
    };
    let fsync = Latency::new("raft_fsync_seconds");
    let health = HealthTracker::default();
    let log_dir = dir.log();
    let wal = Arc::new(Wal::open(&log_dir).map_err(failed(&log_dir))?);
    let flusher = Flusher::start(Arc::clone(&wal), fsync.clone(), health.clone()).map_err(failed(&log_dir))?;
    let log = LogStore::open(wal, flusher).map_err(failed(&log_dir))?;
    let snapshots = SnapshotDir::open(dir.snapshots()).map_err(failed(&dir.snapshots()))?;
    let (machine, feed) = StateMachine::open(snapshots.clone(), keys.clone()).map_err(failed(&dir.snapshots()))?;
    let log = log.after_snapshot(machine.applied(), machine.purge_gate()).map_err(failed(&log_dir))?;
    let removed = dir.removed();
    machine.removed().load(&removed).map_err(failed(&removed))?;
    let pristine = log.is_pristine().map_err(failed(&log_dir))?;
    Ok(OpenedDir { dir, id, keys, pki, snapshots, log, machine, feed, fsync, health, pristine })
}

/// Returns the keys that encrypt secrets. A joining replica stores the keys that the group sent, unless its file has them.
/// Keys are generated only for a new directory, because new keys could not decrypt the secrets in an existing one.
fn read_keys(dir: &DataDir, path: &Path, accepted: Option<&JoinAccepted>) -> Result<ClusterKeys, OpenError> {
    let create = |ring, problem: &str, remedy: &str| {
        ClusterKeys::create(path, ring).map_err(|error| OpenError::KeyUnusable {
            file: path.to_owned(),
            detail: format!("{problem}, and cannot be written: {error}; {remedy}"),
        })
    };
    if let Some(accepted) = accepted {
        let mut ring = Keyring::default();
        for (id, key) in &accepted.keys {
            ring.insert(*id, *key);
        }
        ring.activate(accepted.active);
        let stored = load_keys(path)?.filter(|keys| keys.current().includes(&ring));
        return stored
            .map_or_else(|| create(ring, "lacks the keys of the group", "copy the key file of another replica"), Ok);
    }
    if dir.id().is_some() {
        return load_matching_keys(dir, path);
    }
    let remedy = "create it, as docs/operate/backup.md describes";
    load_keys(path)?.map_or_else(|| create(Keyring::generate(), "is missing", remedy), Ok)
}

pub(crate) fn damaged_ca_error() -> OpenError {
    OpenError::Start("the certificate authority that the group sent is damaged".to_owned())
}

/// Returns the CA and the join secret. A joining replica uses the ones that the group sent. Any other replica loads
/// them from the data directory, or creates them if they are missing. Returns `None` if they are missing and the
/// replica has no listener.
fn read_pki(dir: &DataDir, keys: Arc<Keyring>, entry: &GroupEntry, listens: bool) -> Result<Option<Pki>, OpenError> {
    let file = PkiFile { path: dir.pki(), keys };
    let failed = |error| OpenError::from_io(dir.path(), &file.path, error);
    if let Some(accepted) = &entry.accepted {
        let pki = Pki::parse(&accepted.pki).ok_or_else(damaged_ca_error)?;
        pki.save(&file).map_err(failed)?;
        return Ok(Some(pki));
    }
    if let Some(pki) = Pki::load(&file).map_err(failed)? {
        return Ok(Some(pki));
    }
    if !listens {
        return Ok(None);
    }
    if dir.joined() {
        let detail = format!("{} is missing", file.path.display());
        return Err(OpenError::Corrupted { path: dir.path().to_owned(), detail });
    }
    let pki = match &entry.new_group_pki {
        Some(pki) => pki.clone(),
        None => Pki::generate().map_err(|e| OpenError::Start(e.to_string()))?,
    };
    pki.save(&file).map_err(failed)?;
    Ok(Some(pki))
}
