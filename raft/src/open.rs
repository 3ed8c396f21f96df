//! Starts a replica from its settings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use server::limits::Gate;
use store::Store;
use tokio::sync::watch;

use crate::RaftStore;
use crate::consensus::compaction::{Growth, compact_by_size};
use crate::consensus::proposer::{self, Proposer};
use crate::consensus::raft_network::Network;
use crate::election::election_timeout::campaign_on_silence;
use crate::election::leadership::{self, Watches};
use crate::election::pre_vote::ask_for_pre_vote;
use crate::election::reelection::{self, LastGrantedVote};
use crate::election::step_down::step_down_without_quorum;
use crate::election::timeouts::ElectionTimeouts;
use crate::election::transfer::LeadershipTransfer;
use crate::errors::OpenError;
use crate::format::raft_types::{Raft, Replica};
use crate::latency::Latency;
use crate::load::{GroupEntry, damaged_ca_error, read_disk};
use crate::membership::address_change::{announce_address, discover_members};
use crate::membership::bootstrap::{self, Decision};
use crate::membership::join;
use crate::membership::removal::Removal;
use crate::membership::start_check::check_start;
use crate::rpc::certificate_renewal::Certificates;
use crate::rpc::gossip::AppExchange;
use crate::rpc::group_client::GroupClient;
use crate::rpc::message::JoinAccepted;
use crate::rpc::server::Listener;
use crate::security::credentials::Credentials;
use crate::security::key_check::load_matching_keys;
use crate::security::trust::Pki;
use crate::settings::{Join, RaftSettings};
use crate::storage::data_dir::{DataDir, NON_VOTING};
use crate::store::Inner;

/// How long startup waits for a group's only voter to become the leader, or for a new replica to catch up.
const READY_WAIT: Duration = Duration::from_secs(60);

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
        let group = GroupClient { id: disk.id, address, raft, contact, peers, timeout: settings.commit_timeout };
        let dir = Arc::new(disk.dir);
        let store = Self::new(Inner {
            transfer: LeadershipTransfer::new(group.clone(), election_timeouts.clone()),
            group,
            leadership,
            granted: LastGrantedVote::default(),
            queue: proposer::start(proposer),
            feed: disk.feed,
            credentials: Credentials::new(Arc::clone(&dir), disk.keys, disk.pki),
            certificates,
            commit,
            fsync: disk.fsync,
            health: disk.health,
            election_timeouts,
            tls_timeout: settings.tls_timeout,
            removed,
            app_exchange: AppExchange::default(),
            removal: Removal::new(disk.id, Arc::clone(&dir)),
            membership_lock: tokio::sync::Mutex::default(),
            proposal_lock: tokio::sync::RwLock::default(),
            stop,
            dir,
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
        if !store.address().is_empty() {
            let local = store.clone();
            let change_as_leader = move |change| {
                let store = local.clone();
                async move { store.change_as_leader(change).await }
            };
            Self::spawn(
                "Raft address announcement",
                &stopped,
                announce_address(store.group().clone(), change_as_leader),
            );
        }
        Ok(store)
    }

    /// Runs the [`crate::StartCheck`], and stops this replica if the check fails. At this point the replica does not
    /// yet answer calls or start elections.
    async fn check_entry(&self, settings: &RaftSettings, entry: &GroupEntry) -> Result<(), OpenError> {
        let Some(check) = &settings.start_check else { return Ok(()) };
        let joined = entry.accepted.as_ref().map(|accepted| accepted.addresses.clone());
        let checked = check_start(self.group(), &self.inner().feed, check, joined).await;
        if checked.is_err() {
            self.shutdown().await;
        }
        checked
    }

    /// Creates a group, joins one, or resumes as a member.
    async fn enter_group(&self, entry: &GroupEntry, replaces: bool, pristine: bool) -> Result<(), OpenError> {
        let group = self.group();
        match (self.dir().admitted(), &entry.join, &entry.accepted, &group.peers) {
            (true, ..) => self.create_or_resume_group(pristine, &group.address).await,
            (false, Some(wanted), Some(accepted), Some(peers)) => {
                join::request_admission(peers, accepted, wanted, group.id, &group.address, replaces).await?;
                let others =
                    accepted.addresses.iter().chain(&wanted.addresses).filter(|other| **other != group.address);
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
        let Some((pki, certificates)) = self.credentials().pki().zip(self.certificates()) else { return Ok(()) };
        let is_usable =
            pki.adopt(&accepted.pki, &self.credentials().pki_file()).map_err(|e| OpenError::Start(e.to_string()))?;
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
        let removal = &self.inner().removal;
        Self::spawn("Raft removed members", stopped, removal.clone().persist_list(self.removed().clone()));
        if let Some(peers) = &self.group().peers {
            Self::spawn("Raft own removal", stopped, removal.clone().stop_when_rejected(peers.removed()));
        }
        let store = self.clone();
        let exchange_reports = move |seed: String| {
            let store = store.clone();
            async move { store.exchange_reports_at(None, &seed).await }
        };
        Self::spawn(
            "Raft discovery",
            stopped,
            discover_members(self.group().clone(), settings.seeds(), exchange_reports),
        );
        Self::spawn("Raft gossip", stopped, self.clone().gossip());
        Self::spawn(
            "Raft compaction",
            stopped,
            compact_by_size(self.raft().clone(), growth, settings.snapshot_after_bytes),
        );
    }

    /// Starts the tasks that decide when an election begins, see [`crate::election`].
    fn start_election_tasks(&self, stopped: &watch::Receiver<bool>) {
        let store = self.clone();
        let exchange_reports = move |id, address: String| {
            let store = store.clone();
            async move { store.exchange_reports(id, &address).await }
        };
        Self::spawn("Raft quorum check", stopped, step_down_without_quorum(self.group().clone(), exchange_reports));
        let store = self.clone();
        let ask = move |id, last| {
            let store = store.clone();
            async move { !store.inner().removal.is_expelled() && ask_for_pre_vote(store.group(), id, last).await }
        };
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
            Ok(Err(_)) => Err(OpenError::Start(self.group().stop_reason())),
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
