//! [`Machine`], the simulated host of one replica. A machine starts from its disk, can lose power, and can be replaced.

use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use model::Timestamp;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use store::{Feed, Revision};
use tempfile::TempDir;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::disk::{Disk, DiskHandle};
use super::network::{Port, SimNetwork};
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
    pub(crate) disk: Disk,
    pub(crate) dir: TempDir,
    pub(crate) condition: Condition,
    pub(crate) running: Option<Running>,
    /// The skew of the machine's clock, in seconds.
    pub(crate) clock: Arc<AtomicI64>,
}

impl Machine {
    pub(crate) fn new(id: ReplicaId, disk_lies: bool) -> Self {
        // Snapshots and keys are real files, and they are synced often. An in-memory file system is faster, so use one if it
        // is available.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a directory");
        let disk = Disk::new(disk_lies);
        Self { id, disk, dir, condition: Condition::Absent, running: None, clock: Arc::default() }
    }

    /// Corrupts one byte of the snapshot file. Returns false if there is no snapshot. The machine must be powered off.
    pub(crate) fn corrupt_snapshot(&self, rng: &mut StdRng) -> bool {
        let Ok(files) = std::fs::read_dir(self.dir.path().join("snapshots")) else { return false };
        let mut whole = files.flatten().map(|file| file.path());
        let Some(file) = whole.find(|file| file.extension().is_some_and(|e| e == "snapshot")) else { return false };
        let mut bytes = std::fs::read(&file).expect("it is there");
        let at = rng.random_range(0..bytes.len());
        bytes[at] ^= 0x10;
        std::fs::write(file, bytes).expect("it can be written");
        true
    }

    /// Creates a partially written snapshot file, such as a power cut would leave behind.
    pub(crate) fn tear_snapshot(&self) {
        let half = self.dir.path().join("snapshots").join("0123456789abcdef.tmp");
        std::fs::write(half, b"kumasnap").ok();
    }
}

pub(crate) const ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(250);

/// Starts a replica from a disk. Also returns the feed to which the replica publishes its changes.
pub(crate) async fn open(
    id: ReplicaId,
    dir: &Path,
    disk: DiskHandle,
    network: SimNetwork,
    seed: u64,
) -> Result<(Raft, Arc<Feed>, Watches), String> {
    let keys = dir.join("keys");
    let keys = match ClusterKeys::load(&keys).map_err(|e| e.to_string())? {
        Some(keys) => keys,
        None => ClusterKeys::create(&keys, Keyring::generate()).map_err(|e| e.to_string())?,
    };
    let log = LogStore::open(Arc::new(disk.clone()), slow_flusher(disk, seed)).map_err(|e| e.to_string())?;
    let snapshots = SnapshotDir::open(dir.join("snapshots")).map_err(|e| e.to_string())?;
    let (machine, feed) = StateMachine::open(snapshots, keys).map_err(|e| e.to_string())?;
    let log = log.with_purge_gate(machine.purge_gate());
    // The seed determines the election timeout. `election_timeout_min` and `election_timeout_max` differ by only 1 ms, so the
    // election timer adds no randomness of its own.
    let timeout = StdRng::seed_from_u64(seed).random_range(ELECTION_TIMEOUT_MIN..ELECTION_TIMEOUT_MIN * 8 / 5);
    let settings = RaftSettings {
        snapshot_after_entries: 40,
        entries_kept: 10,
        election_timeout_min: timeout,
        election_timeout_max: timeout + Duration::from_millis(1),
        ..RaftSettings::new(dir)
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

/// Starts the proposer with a clock that may be wrong.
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
fn slow_flusher(disk: DiskHandle, seed: u64) -> Flusher {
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
            let synced = crate::storage::log::LogBackend::sync(&disk);
            waiting.into_iter().for_each(|job| job.complete(&synced));
        }
    });
    Flusher::to(move |job| jobs.send(job).map_err(|_| std::io::Error::other("flusher stopped")))
}
