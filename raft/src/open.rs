//! Starts a replica from its settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::{EntryPayload, RaftLogReader};
use server::limits::Gate;
use store::Store;
use tokio::sync::watch;

use crate::RaftStore;
use crate::consensus::compaction::{Growth, compact_by_size};
use crate::consensus::proposer::{self, Proposer};
use crate::consensus::raft_network::Network;
use crate::consensus::state_machine::StateMachine;
use crate::election::election_timeout::campaign_on_silence;
use crate::election::leadership::{self, Watches};
use crate::election::reelection::{self, LastGrantedVote};
use crate::election::timeouts::ElectionTimeouts;
use crate::errors::OpenError;
use crate::format::codec::CodecError;
use crate::format::raft_types::{Raft, Replica, ReplicaId};
use crate::format::secret_encryption::Keyring;
use crate::health::HealthTracker;
use crate::latency::Latency;
use crate::membership::bootstrap::{self, Decision};
use crate::membership::join;
use crate::rpc::certificate_renewal::Certificates;
use crate::rpc::gossip::AppExchange;
use crate::rpc::message::JoinAccepted;
use crate::rpc::server::Listener;
use crate::security::key_check::{load_keys, load_matching_keys, record_active_key};
use crate::security::key_file::ClusterKeys;
use crate::security::pki_file::PkiFile;
use crate::security::trust::Pki;
use crate::settings::{Join, RaftSettings};
use crate::storage::data_dir::{DataDir, NON_VOTING, random_id};
use crate::storage::flusher::Flusher;
use crate::storage::log::LogStore;
use crate::storage::snapshot::SnapshotDir;
use crate::storage::wal::Wal;
use crate::store::Inner;

/// How long startup waits for a group's only voter to become the leader, or for a new replica to catch up.
const READY_WAIT: Duration = Duration::from_secs(60);

/// Everything that was loaded from the data directory, before Raft starts.
pub(crate) struct OpenedDir {
    pub(crate) dir: DataDir,
    pub(crate) id: ReplicaId,
    pub(crate) keys: ClusterKeys,
    pki: Option<Pki>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) log: LogStore,
    pub(crate) machine: StateMachine,
    pub(crate) feed: Arc<store::Feed>,
    fsync: Latency,
    health: HealthTracker,
    /// Whether the log has never been written to.
    pristine: bool,
}

impl OpenedDir {
    /// Records that the keys belong to this directory. A directory of an earlier release has no such record, so
    /// the keys must decrypt its log.
    async fn confirm_keys(&mut self, key_file: Option<&Path>) -> Result<(), OpenError> {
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

impl RaftStore {
    /// Starts the replica in `settings.data_dir`. If the directory is new, the replica creates a group or joins one.
    ///
    /// Returns when the replica can serve requests. If the replica is the only voter of its group, it is the leader by
    /// then and has applied its log. If the replica has just joined, it has caught up with the leader. In all other
    /// cases the replica is running, but may not have found a leader yet.
    ///
    /// # Errors
    /// See [`OpenError`]. The error message says what the operator can do.
    pub async fn open(settings: RaftSettings) -> Result<Self, OpenError> {
        let config = Arc::new(settings.openraft()?);
        let start = |error: &dyn std::fmt::Display| OpenError::Start(error.to_string());
        let (dir, entry) = prepare_entry(&settings).await?;
        let key_file = settings.key_file.clone();
        let listens = settings.listen.is_some();
        let taken = entry.clone();
        let mut disk = blocking(move || read_disk(dir, key_file.as_deref(), &taken, listens, None)).await?;
        disk.confirm_keys(settings.key_file.as_deref()).await?;
        let (listener, address) = bind(&settings, disk.pki.is_some())?;
        let certificates = disk.pki.clone().map(|pki| Certificates::new(pki, disk.id, settings.certificate_renewal));
        let certificates = certificates.transpose().map_err(|e| start(&e))?;
        let peers = certificates.as_ref().map(Certificates::peers);
        let removed = disk.machine.removed();
        let growth = disk.machine.growth();
        let notifier = disk.log.notifier();
        let network = Network { peers: peers.clone(), notifier: notifier.clone() };
        let raft = Raft::new(disk.id, config, network, disk.log, disk.machine).await.map_err(|e| start(&e))?;
        let (stop, stopped) = watch::channel(false);
        let commit = Latency::new("raft_commit_seconds");
        let election_timeouts = ElectionTimeouts::from_settings(&settings);
        let Watches { leadership, contact } = leadership::start(&raft, election_timeouts.clone(), notifier);
        let proposer = Proposer {
            raft: raft.clone(),
            timeout: settings.commit_timeout,
            latency: commit.clone(),
            clock: Arc::new(clock::now),
            contact: contact.clone(),
        };
        let store = Self::new(Inner {
            id: disk.id,
            address: address.clone(),
            leadership,
            contact,
            granted: LastGrantedVote::default(),
            queue: proposer::start(proposer),
            raft,
            feed: disk.feed,
            keys: disk.keys,
            pki: disk.pki,
            peers,
            certificates,
            commit,
            fsync: disk.fsync,
            health: disk.health,
            timeout: settings.commit_timeout,
            election_timeouts,
            tls_timeout: settings.tls_timeout,
            removed,
            app_exchange: AppExchange::default(),
            expelled: watch::Sender::new(None),
            membership_lock: tokio::sync::Mutex::default(),
            proposal_lock: tokio::sync::RwLock::default(),
            failed_campaigns: std::sync::atomic::AtomicU32::default(),
            stop,
            dir: disk.dir,
        });
        store.check_entry(&settings, &entry).await?;
        if let Some(listener) = listener {
            store.serve(listener, &stopped)?;
        }
        store.start_tasks(&settings, growth, &stopped);
        if let Err(error) = store.enter_group(&entry, settings.peers.is_some(), disk.pristine).await {
            store.shutdown().await;
            return Err(error);
        }
        if !address.is_empty() {
            Self::spawn("Raft address announcement", &stopped, store.clone().announce_address(address));
        }
        Ok(store)
    }

    /// Runs the [`crate::StartCheck`], and stops this replica if the check fails. At this point the replica does not
    /// yet answer calls or start elections.
    async fn check_entry(&self, settings: &RaftSettings, entry: &GroupEntry) -> Result<(), OpenError> {
        let Some(check) = &settings.start_check else { return Ok(()) };
        let joined = entry.accepted.as_ref().map(|accepted| accepted.addresses.clone());
        let checked = self.check_start(check, joined).await;
        if checked.is_err() {
            self.shutdown().await;
        }
        checked
    }

    /// Creates a group, joins one, or resumes as a member.
    async fn enter_group(&self, entry: &GroupEntry, replaces: bool, pristine: bool) -> Result<(), OpenError> {
        let inner = self.inner();
        match (self.dir().admitted(), &entry.join, &entry.accepted, &inner.peers) {
            (true, ..) => self.create_or_resume_group(pristine, &inner.address).await,
            (false, Some(wanted), Some(accepted), Some(peers)) => {
                join::request_admission(peers, accepted, wanted, inner.id, &inner.address, replaces).await?;
                let others =
                    accepted.addresses.iter().chain(&wanted.addresses).filter(|other| **other != inner.address);
                let rejoin = Join { addresses: others.cloned().collect(), token: wanted.token.clone() };
                self.adopt_pki(&join::present_token(&rejoin).await?)?;
                self.catch_up().await?;
                Ok(self.dir().admit()?)
            }
            _ => {
                let what = "this replica has not finished joining its group: start it with the join settings and a replica listener";
                Err(OpenError::Settings(what.to_owned()))
            }
        }
    }

    /// Adopts the group's current CA. The CA received at the start of the join may be outdated, because a CA rotation
    /// may have begun since then. This replica is now a member, so it receives all further rotation steps.
    fn adopt_pki(&self, accepted: &JoinAccepted) -> Result<(), OpenError> {
        let Some((pki, certificates)) = self.pki().zip(self.certificates()) else { return Ok(()) };
        let is_usable = pki.adopt(&accepted.pki, &self.pki_file()).map_err(|e| OpenError::Start(e.to_string()))?;
        if !is_usable {
            return Err(damaged_ca_error());
        }
        certificates.present(self).map_err(|error| OpenError::Start(error.to_string()))
    }

    /// Starts serving calls from other replicas, until this replica stops.
    fn serve(&self, listener: Listener, stopped: &watch::Receiver<bool>) -> Result<(), OpenError> {
        let Some(certificates) = self.certificates() else { return Ok(()) };
        certificates.present(self).map_err(|error| OpenError::Start(error.to_string()))?;
        let trust = certificates.trust();
        if trust.is_rotating() {
            tracing::warn!(?trust, "rotation of the certificate authority is not finished: run it again");
        }
        listener.serve(certificates.server(), stopped.clone());
        Self::spawn("Raft certificate renewal", stopped, certificates.clone().renew(self.clone()));
        Ok(())
    }

    /// Starts the background tasks.
    fn start_tasks(&self, settings: &RaftSettings, growth: watch::Receiver<Growth>, stopped: &watch::Receiver<bool>) {
        self.start_election_tasks(stopped);
        Self::spawn("Raft learner promotion", stopped, self.clone().promote_learners());
        Self::spawn("Raft removed members", stopped, self.clone().persist_removed_replicas());
        Self::spawn("Raft own removal", stopped, self.clone().stop_when_removed());
        Self::spawn("Raft discovery", stopped, self.clone().discover_members(settings.seeds()));
        Self::spawn("Raft gossip", stopped, self.clone().gossip());
        Self::spawn(
            "Raft compaction",
            stopped,
            compact_by_size(self.raft().clone(), growth, settings.snapshot_after_bytes),
        );
    }

    /// Starts the tasks that decide when an election begins, see [`crate::election`].
    fn start_election_tasks(&self, stopped: &watch::Receiver<bool>) {
        Self::spawn("Raft quorum check", stopped, self.clone().step_down_without_quorum());
        let store = self.clone();
        let ask = move |id, last| store.clone().ask_for_pre_vote(id, last);
        let granted = self.inner().granted.clone();
        let timeouts = self.inner().election_timeouts.clone();
        let silence = campaign_on_silence(self.raft().clone(), timeouts.clone(), ask);
        Self::spawn("Raft election", stopped, async move { silence.await.unwrap_or_default() });
        let store = self.clone();
        let is_transferring = move || store.proposal_lock().try_read().is_err();
        let campaign = reelection::campaign_when_deposed(self.raft().clone(), granted, timeouts, is_transferring);
        Self::spawn("Raft re-election", stopped, campaign);
    }

    async fn create_or_resume_group(&self, pristine: bool, address: &str) -> Result<(), OpenError> {
        if pristine {
            let group = BTreeMap::from([(self.id(), Replica { address: address.to_owned() })]);
            self.raft().initialize(group).await.map_err(|e| OpenError::Start(e.to_string()))?;
        }
        // Ask openraft's core task for the voters, because openraft's metrics may be out of date.
        let voters =
            self.raft().with_raft_state(|state| state.membership_state.effective().voter_ids().collect::<Vec<_>>());
        if voters.await.map_err(|e| OpenError::Start(e.to_string()))? != [self.id()] {
            if address.is_empty() {
                let what = "store.raft.listen: this replica belongs to a group, and the others could not reach it: set it to the \
                            previous value, such as KUMA_STORE_RAFT_LISTEN=0.0.0.0:5684";
                return Err(OpenError::Settings(what.to_owned()));
            }
            return Ok(());
        }
        // The only voter of a group always wins, so start the election now instead of waiting for the election timeout.
        self.raft().trigger().elect().await.map_err(|e| OpenError::Start(e.to_string()))?;
        let mut leadership = self.leadership();
        match tokio::time::timeout(READY_WAIT, leadership.wait_for(|now| now.leads)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(OpenError::Start(self.stop_reason())),
            Err(_) => Err(OpenError::Start(format!("no leader after {} s", READY_WAIT.as_secs()))),
        }
    }

    /// Waits until this replica has applied all entries that were committed before the replica joined.
    async fn catch_up(&self) -> Result<(), OpenError> {
        let start = tokio::time::Instant::now();
        loop {
            match self.consistent().await {
                Ok(_) => return Ok(()),
                Err(error) if start.elapsed() > READY_WAIT => return Err(OpenError::Start(error.to_string())),
                Err(_) => {}
            }
        }
    }
}

/// Runs `work` on a thread for blocking calls.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, OpenError> + Send + 'static,
) -> Result<T, OpenError> {
    tokio::task::spawn_blocking(work).await.map_err(|e| OpenError::Start(e.to_string()))?
}

/// Binds the replica listener, and returns it with the address at which other replicas reach this replica. Returns
/// `None` and an empty address if `settings.listen` is not set or the replica has no CA.
fn bind(settings: &RaftSettings, has_ca: bool) -> Result<(Option<Listener>, String), OpenError> {
    let Some(listen) = settings.listen.filter(|_| has_ca) else { return Ok((None, String::new())) };
    let failed = |e: std::io::Error| OpenError::Settings(format!("replica listener {listen}: {e}"));
    let listener = Listener::bind(listen, Gate::new("replicas", settings.limits)).map_err(failed)?;
    let address = match &settings.advertise {
        Some(address) => address.clone(),
        None => listener.address().map_err(failed)?.to_string(),
    };
    Ok((Some(listener), address))
}

/// The information that a replica needs to join an existing group or to create a new group.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupEntry {
    /// The group to join.
    join: Option<Join>,
    /// The response of the group to the join token.
    accepted: Option<JoinAccepted>,
    /// The CA for a new group, derived from the shared secret of the peers.
    new_group_pki: Option<Pki>,
    non_voting: bool,
}

/// Locks the data directory. If the replica is not a member yet, decides whether to create a group or to join one.
async fn prepare_entry(settings: &RaftSettings) -> Result<(DataDir, GroupEntry), OpenError> {
    let path = settings.data_dir.clone();
    let key_file = settings.key_file.clone();
    let dir = blocking(move || {
        let dir = DataDir::open(&path)?;
        if dir.admitted() {
            load_matching_keys(&dir, &dir.keys(key_file.as_deref()))?;
        }
        dir.into_served()
    });
    let dir = dir.await?;
    if let Some(id) = dir.id().filter(|_| dir.expelled()) {
        return Err(OpenError::Removed { path: dir.path().to_owned(), id });
    }
    if settings.non_voting
        && !dir.id().map_or(settings.join.is_some() && settings.peers.is_none(), |id| id & NON_VOTING != 0)
    {
        let what = "store.raft.nonVoting: only a replica that joins with an empty data directory can become non-voting; see \
                    `kumactl raft add --non-voting`";
        return Err(OpenError::Settings(what.to_owned()));
    }
    let mut entry =
        GroupEntry { join: settings.join.clone(), non_voting: settings.non_voting, ..GroupEntry::default() };
    if let Some(peers) = settings.peers.as_ref().filter(|_| !dir.admitted()) {
        let secret = peers.secret.trim().to_owned();
        let derived = blocking(move || Pki::from_shared_secret(&secret).map_err(|e| OpenError::Start(e.to_string())));
        let pki = derived.await?;
        // After a CA rotation, the join token can no longer be derived from the shared secret, so a configured token
        // takes precedence.
        let token = settings.join.as_ref().map_or_else(|| pki.token(), |join| join.token.clone());
        // A replica that began to join a group in an earlier run resumes joining, without asking the peers again.
        let decision = match dir.joined() {
            true => Decision::Join,
            false => bootstrap::wait_for_peers(settings, peers, &pki, &token).await?,
        };
        if decision == Decision::Join {
            let addresses = bootstrap::others(peers)?;
            entry.join = Some(Join { addresses, token });
        } else {
            entry = GroupEntry { new_group_pki: Some(pki), ..GroupEntry::default() };
        }
    }
    match &entry.join {
        Some(_) if settings.listen.is_none() => {
            return Err(OpenError::Settings("joining a group needs a replica listener".to_owned()));
        }
        Some(wanted) if !dir.admitted() => entry.accepted = Some(join::present_token(wanted).await?),
        _ => {}
    }
    Ok((dir, entry))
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
pub(crate) fn read_keys(dir: &DataDir, path: &Path, accepted: Option<&JoinAccepted>) -> Result<ClusterKeys, OpenError> {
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

fn damaged_ca_error() -> OpenError {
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
