//! [`Machine`], the simulated host of one replica. A machine starts from its disk, can lose power, and can be replaced.

use std::io;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::Timestamp;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use store::{Feed, Revision};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::disk::{SimDisk, SyncTarget};
use super::network::{Port, SimNetwork};
use super::page_cache::create_temp_dir;
use crate::consensus::proposer::{self, Clock, Proposal, Proposer};
use crate::consensus::state_machine::StateMachine;
use crate::election::election_timeout::campaign_on_silence;
use crate::election::leadership::{self, Watches};
use crate::election::pre_vote::would_vote;
use crate::election::reelection;
use crate::election::timeouts::ElectionTimeouts;
use crate::format::raft_types::{Raft, ReplicaId};
use crate::format::secret_encryption::Keyring;
use crate::latency::Latency;
use crate::security::key_file::ClusterKeys;
use crate::settings::RaftSettings;
use crate::status::Contact;
use crate::storage::flusher::{Flusher, Job};
use crate::storage::log::LogStore;
use crate::storage::snapshot::SnapshotDir;
use crate::storage::wal::Wal;

/// How long a client waits for an answer.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);

/// The position of a reader in a replica's change feed: the last revision that the reader has received.
pub(crate) type Cursor = Arc<Mutex<Revision>>;

/// A running replica.
#[derive(Clone)]
pub(crate) struct Running {
    pub(crate) raft: Raft,
    pub(crate) feed: Arc<Feed>,
    pub(crate) queue: mpsc::Sender<Proposal>,
    /// Stored here so that the watch channels stay open.
    pub(crate) watches: Arc<Watches>,
    pub(crate) cursor: Cursor,
    pub(crate) reader: Arc<JoinHandle<()>>,
}

/// The state of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The machine is not part of the group.
    Absent,
    /// The machine's disk is intact.
    Good,
    Starting,
    /// The machine's disk is corrupted, or the machine is leaving the group. The machine is never started again.
    Broken,
}

/// The simulated host of one replica, with its own disk and clock.
pub(crate) struct Machine {
    pub(crate) id: ReplicaId,
    pub(crate) disk: SimDisk,
    pub(crate) keys: ClusterKeys,
    pub(crate) condition: Condition,
    pub(crate) running: Option<Running>,
    /// The skew of the machine's clock, in seconds.
    pub(crate) clock: Arc<AtomicI64>,
}

impl Machine {
    pub(crate) fn new(id: ReplicaId, skipped: Option<SyncTarget>) -> Self {
        let disk = SimDisk::new(skipped);
        Self { id, disk, keys: generate_keys(), condition: Condition::Absent, running: None, clock: Arc::default() }
    }
}

/// Creates sealing keys that outlive their file, which is not on the simulated disk.
pub(crate) fn generate_keys() -> ClusterKeys {
    ClusterKeys::create(&create_temp_dir().path().join("keys"), Keyring::generate()).expect("a key file can be written")
}

/// The size of a log file, which is small so that a run creates and deletes many.
const SEGMENT_BYTES: u64 = 2048;

/// Opens the write-ahead log on a disk.
pub(crate) fn open_wal(disk: &SimDisk, segment_bytes: u64) -> io::Result<Arc<Wal>> {
    Wal::open_on(disk.mount(), &disk.root().join("log"), segment_bytes).map(Arc::new)
}

/// Recovers the log and the state from a disk.
pub(crate) fn recover(
    disk: &SimDisk,
    wal: Arc<Wal>,
    flusher: Flusher,
    keys: ClusterKeys,
) -> io::Result<(LogStore, StateMachine, Arc<Feed>)> {
    let log = LogStore::open(wal, flusher)?;
    let snapshots = SnapshotDir::open_on(disk.mount(), disk.root().join("snapshots"))?;
    let (machine, feed) = StateMachine::open(snapshots, keys)?;
    Ok((log.after_snapshot(machine.applied(), machine.purge_gate())?, machine, feed))
}

pub(crate) const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(250);

/// Starts a replica from a disk. Also returns the feed to which the replica publishes its changes.
pub(crate) async fn open(
    id: ReplicaId,
    disk: &SimDisk,
    keys: ClusterKeys,
    network: SimNetwork,
    seed: u64,
) -> Result<(Raft, Arc<Feed>, Watches), String> {
    let wal = open_wal(disk, SEGMENT_BYTES).map_err(|e| e.to_string())?;
    let flusher = slow_flusher(Arc::clone(&wal), disk.clone(), seed);
    let (log, machine, feed) = recover(disk, wal, flusher, keys).map_err(|e| e.to_string())?;
    // The seed determines the election timeout. `election_timeout_min` and `election_timeout_max` differ by only 1 ms, so the
    // election timer adds no randomness of its own.
    let timeout = StdRng::seed_from_u64(seed).random_range(ELECTION_TIMEOUT_MIN..ELECTION_TIMEOUT_MIN * 8 / 5);
    let settings = RaftSettings {
        snapshot_after_entries: 40,
        entries_kept: 10,
        election_timeout_min: timeout,
        election_timeout_max: timeout + Duration::from_millis(1),
        ..RaftSettings::new(disk.root())
    };
    let config = Arc::new(settings.openraft().map_err(|e| e.to_string())?);
    let notifier = log.notifier();
    let port = Port { network: network.clone(), id, notifier: notifier.clone() };
    let raft = Raft::new(id, config, port, log, machine).await.map_err(|e| e.to_string())?;
    let timeouts = ElectionTimeouts::from_settings(&settings);
    // A real replica measures the round-trip time through gossip, which is not simulated, so set the value directly.
    timeouts.record_round_trip(id, network.round_trip(), &[id].into());
    let granted = network.granted(id);
    let lease = timeouts.lease();
    let ask = move |other, last| {
        let network = network.clone();
        let answer = move |raft| async move { would_vote(&raft, lease, last).await };
        async move { network.ask(id, other, answer).await.unwrap_or(false) }
    };
    tokio::spawn(campaign_on_silence(raft.clone(), timeouts.clone(), ask));
    tokio::spawn(reelection::campaign_when_deposed(raft.clone(), granted, timeouts.clone(), || false));
    let watches = leadership::start(&raft, timeouts, notifier);
    Ok((raft, feed, watches))
}

/// Starts the proposer with a clock that may be wrong. All replicas share one runtime, and so one `clock::now`.
pub(crate) fn proposer(
    raft: Raft,
    wrong_by: Arc<AtomicI64>,
    contact: watch::Receiver<Contact>,
) -> mpsc::Sender<Proposal> {
    let start = tokio::time::Instant::now();
    let clock: Clock = Arc::new(move || {
        let now = i64::try_from(start.elapsed().as_secs()).unwrap_or(0) + 1_000_000_000;
        Timestamp::new(now + wrong_by.load(Ordering::Relaxed), 0).unwrap_or(Timestamp::UNIX_EPOCH)
    });
    proposer::start(Proposer { raft, timeout: TIMEOUT, latency: Latency::new("sim"), clock, contact })
}

/// Creates a flusher whose syncs take some virtual time, so that a power cut can happen between a write and its sync.
fn slow_flusher(wal: Arc<Wal>, disk: SimDisk, seed: u64) -> Flusher {
    let (jobs, mut queue) = mpsc::unbounded_channel::<Job>();
    tokio::spawn(async move {
        let mut rng = StdRng::seed_from_u64(seed);
        while let Some(first) = queue.recv().await {
            let slowest = if disk.is_slow() { 600_000 } else { 8000 };
            tokio::time::sleep(Duration::from_micros(rng.random_range(100..slowest))).await;
            let mut waiting = vec![first];
            while let Ok(job) = queue.try_recv() {
                waiting.push(job);
            }
            let synced = wal.sync();
            waiting.into_iter().for_each(|job| job.complete(&synced));
        }
    });
    Flusher::to(move |job| jobs.send(job).map_err(|_| io::Error::other("flusher stopped")))
}
