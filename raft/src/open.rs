//! Starts a replica from its settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use model::Timestamp;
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
use crate::security::key_file::ClusterKeys;
use crate::security::trust::Pki;
use crate::settings::{Join, RaftSettings};
use crate::storage::data_dir::{DataDir, NON_VOTING, random_id};
use crate::storage::flusher::Flusher;
use crate::storage::log::{LogBackend, LogStore};
use crate::storage::snapshot::SnapshotDir;
use crate::storage::wal::Wal;
use crate::store::Inner;

/// How long a group of one may take to start, or a new replica to catch up.
const READY_WAIT: Duration = Duration::from_secs(60);

/// The content of the data directory, before anything runs.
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
    pristine: bool,
}

impl RaftStore {
    /// Starts the replica in `settings.data_dir`. With a new directory it creates a group or joins one. It
    /// returns when the replica can serve. A group of one then leads and has applied its log. A new member
    /// has caught up. Any other replica is running and looks for its group.
    ///
    /// # Errors
    /// The message says what the operator can do.
    pub async fn open(settings: RaftSettings) -> Result<Self, OpenError> {
        let config = Arc::new(settings.openraft()?);
        let start = |error: &dyn std::fmt::Display| OpenError::Start(error.to_string());
        let (dir, entry) = prepare_entry(&settings).await?;
        let (key_file, listens) = (settings.key_file.clone(), settings.listen.is_some());
        let taken = entry.clone();
        let disk = blocking(move || read_disk(dir, key_file.as_deref(), &taken, listens, None)).await?;
        let (listener, address) = bind(&settings, disk.pki.is_some())?;
        let certificates = disk.pki.clone().map(|pki| Certificates::new(pki, disk.id, settings.certificate_renewal));
        let certificates = certificates.transpose().map_err(|e| start(&e))?;
        let peers = certificates.as_ref().map(Certificates::peers);
        let (removed, growth) = (disk.machine.removed(), disk.machine.growth());
        let notifier = disk.log.notifier();
        let network = Network { peers: peers.clone(), notifier: notifier.clone() };
        let raft = Raft::new(disk.id, config, network, disk.log, disk.machine).await.map_err(|e| start(&e))?;
        let ((stop, stopped), commit) = (watch::channel(false), Latency::new("raft_commit_seconds"));
        let election_timeouts = ElectionTimeouts::from_settings(&settings);
        let Watches { leadership, contact } = leadership::start(&raft, election_timeouts.clone(), notifier);
        let proposer = Proposer {
            raft: raft.clone(),
            timeout: settings.commit_timeout,
            latency: commit.clone(),
            clock: Arc::new(Timestamp::now),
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

    /// Stops this replica if its start check fails. So far it answers no calls and starts no elections.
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
            (true, ..) => self.found_or_resume(pristine, &inner.address).await,
            (false, Some(wanted), Some(accepted), Some(peers)) => {
                join::request_admission(peers, accepted, wanted, inner.id, &inner.address, replaces).await?;
                let others =
                    accepted.addresses.iter().chain(&wanted.addresses).filter(|other| **other != inner.address);
                let again = Join { addresses: others.cloned().collect(), token: wanted.token.clone() };
                self.adopt_pki(&join::present_token(&again).await?)?;
                self.catch_up().await?;
                Ok(self.dir().admit()?)
            }
            _ => {
                let what = "this replica has not finished joining its group: start it with the join settings and a replica listener";
                Err(OpenError::Settings(what.to_owned()))
            }
        }
    }

    /// Takes over the certificate authority of the group. A rotation may have started after the join token
    /// was accepted; from now on this replica takes part in it.
    fn adopt_pki(&self, accepted: &JoinAccepted) -> Result<(), OpenError> {
        let Some((pki, certificates)) = self.pki().zip(self.certificates()) else { return Ok(()) };
        let is_usable = pki.adopt(&accepted.pki, &self.dir().pki()).map_err(|e| OpenError::Start(e.to_string()))?;
        if !is_usable {
            return Err(unusable_authority());
        }
        certificates.present(self).map_err(|error| OpenError::Start(error.to_string()))
    }

    /// Serves other replicas until this one stops.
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
        Self::spawn("Raft removed members", stopped, self.clone().remember_removed());
        Self::spawn("Raft own removal", stopped, self.clone().obey_removal());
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
        let (granted, timeouts) = (self.inner().granted.clone(), self.inner().election_timeouts.clone());
        let silence = campaign_on_silence(self.raft().clone(), timeouts.clone(), ask);
        Self::spawn("Raft election", stopped, async move { silence.await.unwrap_or_default() });
        let store = self.clone();
        let hands_over = move || store.proposal_lock().try_read().is_err();
        let standing = reelection::campaign_when_deposed(self.raft().clone(), granted, timeouts, hands_over);
        Self::spawn("Raft re-election", stopped, standing);
    }

    async fn found_or_resume(&self, pristine: bool, address: &str) -> Result<(), OpenError> {
        if pristine {
            let group = BTreeMap::from([(self.id(), Replica { address: address.to_owned() })]);
            self.raft().initialize(group).await.map_err(|e| OpenError::Start(e.to_string()))?;
        }
        // Read from the core: the metrics may be behind.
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
        // A single voter always wins, so it does not wait for the election timeout.
        self.raft().trigger().elect().await.map_err(|e| OpenError::Start(e.to_string()))?;
        let mut leadership = self.leadership();
        match tokio::time::timeout(READY_WAIT, leadership.wait_for(|now| now.leads)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(OpenError::Start(self.stop_reason())),
            Err(_) => Err(OpenError::Start(format!("no leader after {} s", READY_WAIT.as_secs()))),
        }
    }

    /// Waits until this replica has applied everything that was committed before it joined.
    async fn catch_up(&self) -> Result<(), OpenError> {
        let start = std::time::Instant::now();
        loop {
            match self.consistent().await {
                Ok(_) => return Ok(()),
                Err(error) if start.elapsed() > READY_WAIT => return Err(OpenError::Start(error.to_string())),
                Err(_) => {}
            }
        }
    }
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, OpenError> + Send + 'static,
) -> Result<T, OpenError> {
    tokio::task::spawn_blocking(work).await.map_err(|e| OpenError::Start(e.to_string()))?
}

/// Binds the replica listener. Also returns the address that other replicas use; both are empty without
/// `listen`.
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

/// How a replica gets into its group; empty if it is a member already.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupEntry {
    /// The group to join.
    join: Option<Join>,
    /// What the group sent when it accepted the join token.
    accepted: Option<JoinAccepted>,
    /// The certificate authority of the group to create.
    founds: Option<Pki>,
    non_voting: bool,
}

/// Locks the directory. With a new one, decides whether to create a group or to join one.
async fn prepare_entry(settings: &RaftSettings) -> Result<(DataDir, GroupEntry), OpenError> {
    let path = settings.data_dir.clone();
    let dir = blocking(move || DataDir::open(&path)?.into_served()).await?;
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
        // After a CA rotation the secret no longer gives the token of the group.
        let token = settings.join.as_ref().map_or_else(|| pki.token(), |join| join.token.clone());
        // A replica that has started to join continues to do so.
        let decision = match dir.joined() {
            true => Decision::Join,
            false => bootstrap::wait_for_peers(settings, peers, &pki, &token).await?,
        };
        if decision == Decision::Join {
            let addresses = bootstrap::others(peers)?;
            entry.join = Some(Join { addresses, token });
        } else {
            entry = GroupEntry { founds: Some(pki), ..GroupEntry::default() };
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

/// Reads the data directory. A new one gets its identity, unless `provisional` is given.
pub(crate) fn read_disk(
    mut dir: DataDir,
    key_file: Option<&Path>,
    entry: &GroupEntry,
    listens: bool,
    provisional: Option<ReplicaId>,
) -> Result<OpenedDir, OpenError> {
    let path = dir.path().to_owned();
    let failed = |file: &Path| {
        let (path, file) = (path.clone(), file.to_owned());
        move |error| OpenError::from_io(&path, &file, error)
    };
    let key_path = key_file.map_or_else(|| dir.keys(), Path::to_owned);
    let keys = read_keys(&dir, &key_path, entry.accepted.as_ref())?;
    let pki = read_pki(&dir, entry, listens)?;
    let id = match dir.id().or(provisional) {
        Some(id) => id,
        None => {
            let id = if entry.non_voting { random_id() | NON_VOTING } else { random_id() };
            dir.initialise(id, entry.accepted.is_some())?;
            id
        }
    };
    let (fsync, health) = (Latency::new("raft_fsync_seconds"), HealthTracker::default());
    let log_dir = dir.log();
    let backend: Arc<dyn LogBackend> = Arc::new(Wal::open(&log_dir).map_err(failed(&log_dir))?);
    let flusher = Flusher::start(Arc::clone(&backend), fsync.clone(), health.clone()).map_err(failed(&log_dir))?;
    let log = LogStore::open(backend, flusher).map_err(failed(&log_dir))?;
    let snapshot_dir = dir.snapshots();
    let snapshots = SnapshotDir::open(snapshot_dir.clone()).map_err(failed(&snapshot_dir))?;
    let (machine, feed) = StateMachine::open(snapshots.clone(), keys.clone()).map_err(failed(&snapshot_dir))?;
    let log = log.with_purge_gate(machine.purge_gate());
    let removed = dir.removed();
    machine.removed().load(&removed).map_err(failed(&removed))?;
    if log.purged().map_err(failed(&log_dir))? > machine.applied() {
        return Err(OpenError::Corrupted { path, detail: "the snapshot before the log is missing".to_owned() });
    }
    let pristine = log.is_pristine().map_err(failed(&log_dir))?;
    Ok(OpenedDir { dir, id, keys, pki, snapshots, log, machine, feed, fsync, health, pristine })
}

/// The sealing keys: from the group to join, from the key file, or new ones for a new directory. An
/// existing directory never gets new keys, because its secrets would be lost.
pub(crate) fn read_keys(dir: &DataDir, path: &Path, accepted: Option<&JoinAccepted>) -> Result<ClusterKeys, OpenError> {
    let failed = |error| OpenError::from_io(dir.path(), path, error);
    if let Some(accepted) = accepted {
        let mut ring = Keyring::default();
        for (id, key) in &accepted.keys {
            ring.insert(*id, *key);
        }
        ring.activate(accepted.active);
        return ClusterKeys::create(path, ring).map_err(failed);
    }
    if let Some(keys) = ClusterKeys::load(path).map_err(failed)? {
        return Ok(keys);
    }
    if dir.id().is_some() {
        return Err(OpenError::KeyLost {
            path: dir.path().to_owned(),
            detail: format!("key file {} is missing", path.display()),
        });
    }
    ClusterKeys::create(path, Keyring::generate()).map_err(failed)
}

fn unusable_authority() -> OpenError {
    OpenError::Start("the certificate authority that the group sent is damaged".to_owned())
}

fn read_pki(dir: &DataDir, entry: &GroupEntry, listens: bool) -> Result<Option<Pki>, OpenError> {
    let path = dir.pki();
    let failed = |error| OpenError::from_io(dir.path(), &path, error);
    if let Some(accepted) = &entry.accepted {
        let pki = Pki::parse(&accepted.pki).ok_or_else(unusable_authority)?;
        pki.save(&path).map_err(failed)?;
        return Ok(Some(pki));
    }
    if let Some(pki) = Pki::load(&path).map_err(failed)? {
        return Ok(Some(pki));
    }
    if !listens {
        return Ok(None);
    }
    if dir.joined() {
        let detail = format!("{} is missing", path.display());
        return Err(OpenError::Corrupted { path: dir.path().to_owned(), detail });
    }
    let pki = match &entry.founds {
        Some(pki) => pki.clone(),
        None => Pki::generate().map_err(|e| OpenError::Start(e.to_string()))?,
    };
    pki.save(&path).map_err(failed)?;
    Ok(Some(pki))
}
