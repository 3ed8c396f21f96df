//! A simulated Raft group, and the reads and writes that clients send to it. Each replica runs on a simulated host, a
//! `Machine`. The group has a fixed number of slots for machines, and the parameter `at` is a slot index.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::ServerState;
use rand::Rng;
use rand::rngs::StdRng;
use store::{Event, Feed, KindFilter, Revision, Txn};
use tokio::sync::{oneshot, watch};

use super::machine::{self, Condition, Cursor, Machine, Running, TIMEOUT};
use super::network::SimNetwork;
use super::oracle::{Oracle, Told};
use super::page_cache::Crash;
use super::run::Bug;
use crate::consensus::proposer::Proposal;
use crate::election::step_down;
use crate::errors::ProposeError;
use crate::format::raft_types::{Raft, Replica, ReplicaId, encode_txn};
use crate::format::secret_encryption::Keyring;
use crate::status::Contact;

/// The number of replicas when the simulation starts.
pub(crate) const FOUNDERS: usize = 3;
/// The number of slots, and therefore the maximum number of replicas.
pub(crate) const PLACES: usize = 5;

/// A simulated Raft group with its network and its oracle. Clones share the same state.
#[derive(Clone)]
pub(crate) struct Group {
    machines: Arc<Vec<Mutex<Machine>>>,
    pub(crate) network: SimNetwork,
    oracle: Arc<Mutex<Oracle>>,
    next_id: Arc<AtomicU64>,
    /// Locked during a membership change.
    pub(crate) change: Arc<tokio::sync::Mutex<()>>,
    /// The result of the last failed membership change.
    last_order: Arc<Mutex<String>>,
    bug: Option<Bug>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Group {
    /// Creates a group without starting its replicas.
    pub(crate) fn new(seed: u64, bug: Option<Bug>) -> Self {
        let group = Self {
            machines: Arc::new((0..PLACES).map(|_| Mutex::new(Machine::new(0, None))).collect()),
            network: SimNetwork::new(seed),
            oracle: Arc::default(),
            next_id: Arc::new(AtomicU64::new(1)),
            change: Arc::default(),
            last_order: Arc::default(),
            bug,
        };
        for at in 0..FOUNDERS {
            group.renew(at);
        }
        group
    }

    /// Puts a new machine with an empty disk and a new id into a slot.
    pub(crate) fn renew(&self, at: usize) -> ReplicaId {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let skipped = if let Some(Bug::MissingSync(target)) = self.bug { Some(target) } else { None };
        let machine = Machine::new(id, skipped);
        *self.at(at) = Machine { condition: Condition::Good, ..machine };
        id
    }

    pub(crate) fn oracle(&self) -> MutexGuard<'_, Oracle> {
        lock(&self.oracle)
    }

    /// The machine in a slot.
    pub(crate) fn at(&self, at: usize) -> MutexGuard<'_, Machine> {
        lock(&self.machines[at])
    }

    pub(crate) fn running(&self, at: usize) -> Option<Running> {
        self.at(at).running.clone()
    }

    /// The slots that currently contain a machine of the group.
    pub(crate) fn places(&self) -> Vec<usize> {
        (0..PLACES).filter(|at| self.at(*at).condition != Condition::Absent).collect()
    }

    pub(crate) fn ids(&self) -> Vec<ReplicaId> {
        self.places().into_iter().map(|at| self.at(at).id).collect()
    }

    /// The current leader.
    pub(crate) fn leader(&self) -> Option<(ReplicaId, Raft)> {
        let leaders = self.places().into_iter().filter_map(|at| {
            let raft = self.running(at)?.raft;
            let now = raft.metrics().borrow().clone();
            (now.state == ServerState::Leader && now.running_state.is_ok()).then_some((now.current_term, now.id, raft))
        });
        leaders.max_by_key(|(term, ..)| *term).map(|(_, id, raft)| (id, raft))
    }

    /// Starts the replica in a slot from the data on its disk, unless the replica is already running.
    pub(crate) async fn start(&self, at: usize, seed: u64) -> Result<(), String> {
        let (id, disk, keys, clock) = {
            let mut machine = self.at(at);
            if machine.running.is_some() || machine.condition != Condition::Good {
                return Ok(());
            }
            machine.condition = Condition::Starting;
            (machine.id, machine.disk.clone(), machine.keys.clone(), Arc::clone(&machine.clock))
        };
        let opened = machine::open(id, &disk, keys, self.network.clone(), seed).await;
        self.at(at).condition = if opened.is_ok() { Condition::Good } else { Condition::Broken };
        let (raft, feed, watches) = opened?;
        let queue = machine::proposer(raft.clone(), clock, watches.contact.clone());
        let cursor = Arc::new(Mutex::new(feed.snapshot().revision()));
        self.oracle().has(id, &feed.snapshot());
        let reader = tokio::spawn(self.clone().read_feed(id, Arc::clone(&feed), Arc::clone(&cursor)));
        self.network.connect(id, raft.clone());
        tokio::spawn(self.clone().step_down_without_quorum(id, watches.contact.clone()));
        self.at(at).running =
            Some(Running { raft, feed, queue, watches: Arc::new(watches), cursor, reader: Arc::new(reader) });
        Ok(())
    }

    /// Runs [`step_down::on_quorum_loss`] for a replica.
    async fn step_down_without_quorum(self, id: ReplicaId, contact: watch::Receiver<Contact>) {
        let others = || self.ids().into_iter().filter(|other| *other != id).collect();
        let tell = |other| {
            let network = self.network.clone();
            let stand = move |raft: Raft| async move {
                if raft.metrics().borrow().current_leader == Some(id) {
                    raft.trigger().elect().await.ok();
                }
            };
            async move { network.ask(id, other, stand).await.unwrap_or(()) }
        };
        step_down::on_quorum_loss(contact, others, tell).await;
    }

    /// Starts all machines that are off, and restarts those that have failed.
    pub(crate) async fn start_all(&self, rng: &mut StdRng) {
        for at in self.places() {
            let has_disk_failed = self.at(at).disk.repair();
            let has_failed = |running: Running| running.raft.metrics().borrow().running_state.is_err();
            if has_disk_failed || self.running(at).is_some_and(has_failed) {
                self.kill(at, rng).await;
            }
            if let Err(error) = self.start(at, rng.random()).await {
                self.oracle().violated(format!("machine {at} does not start: {error}"));
            }
        }
    }

    /// Initializes the Raft group with all current machines as members.
    pub(crate) async fn found(&self) {
        let members: BTreeMap<_, _> = self.ids().into_iter().map(|id| (id, Replica::default())).collect();
        let first = self.running(0).expect("it was started");
        first.raft.initialize(members).await.expect("it is pristine");
    }

    /// Makes the disk of a running replica fail after this many writes and syncs.
    pub(crate) fn fail_disk(&self, at: usize, calls: usize) {
        let machine = self.at(at);
        if machine.running.is_some() {
            machine.disk.fail_after(calls);
        }
    }

    /// Cuts the power of a machine.
    pub(crate) async fn kill(&self, at: usize, rng: &mut StdRng) {
        self.stop(at, Crash::Power { seed: rng.random() }).await;
    }

    pub(crate) async fn stop(&self, at: usize, crash: Crash) {
        let (id, running) = {
            let mut machine = self.at(at);
            if machine.condition == Condition::Starting {
                return;
            }
            machine.disk.crash(crash);
            self.network.disconnect(machine.id);
            (machine.id, machine.running.take())
        };
        let Some(running) = running else { return };
        running.reader.abort();
        self.catch_up(id, &running);
        // Disk operations fail after the crash, so an error during the shutdown is expected.
        drop(tokio::time::timeout(TIMEOUT, running.raft.shutdown()).await);
    }

    /// Reads the rest of the replica's change feed, and reports the batches to the oracle. The replica has published these
    /// batches, but its feed reader has not received them yet.
    fn catch_up(&self, id: ReplicaId, running: &Running) {
        let mut cursor = lock(&running.cursor);
        let state = running.feed.snapshot();
        for batch in state.since(*cursor).into_iter().flatten() {
            self.oracle().saw(id, *cursor, batch);
            *cursor = batch.revision;
        }
        self.oracle().has(id, &state);
    }

    async fn read_feed(self, id: ReplicaId, feed: Arc<Feed>, cursor: Cursor) {
        let mut watch = feed.watch(Some(*lock(&cursor)), KindFilter::All);
        while let Some(event) = watch.next().await {
            let mut cursor = lock(&cursor);
            match event {
                Event::Snapshot(state) => {
                    self.oracle().restarted(id, *cursor, &state);
                    *cursor = state.revision();
                }
                Event::Batch(batch) if self.bug == Some(Bug::LostFeedEntry) && batch.revision.0 % 17 == 0 => {}
                Event::Batch(batch) => {
                    self.oracle().saw(id, *cursor, &batch);
                    self.oracle().has(id, &feed.snapshot());
                    *cursor = batch.revision;
                }
            }
        }
    }

    /// Performs a client write and reports the response to the oracle. Returns whether the write was acknowledged.
    pub(crate) async fn write(
        &self,
        at: usize,
        value: u64,
        txn: impl FnOnce(&store::State) -> (Txn, Option<u64>),
    ) -> bool {
        let Some(running) = self.running(at) else { return false };
        let id = self.at(at).id;
        let before = self.oracle().newest();
        self.network.awake(id).await;
        let (txn, guard) = txn(&running.feed.snapshot());
        let (reply, outcome) = oneshot::channel();
        let bytes = encode_txn(&txn, &Keyring::generate()).expect("small");
        let sent = running.queue.send(Proposal { bytes, typed: None, reply }).await;
        let told = match sent {
            Err(_) => Told::Refused,
            Ok(()) => match outcome.await {
                Ok(Ok(Ok(batch))) => Told::Acknowledged(batch.revision),
                Ok(Ok(Err(_)) | Err(ProposeError::NotLeader(_) | ProposeError::TooLarge(_))) => Told::Refused,
                Ok(Err(ProposeError::Unknown | ProposeError::Stopped(_))) | Err(_) => Told::Unknown,
            },
        };
        self.network.awake(id).await;
        self.oracle().told(value, guard, before, told);
        matches!(told, Told::Acknowledged(_))
    }

    /// Makes a consistent read as a client.
    pub(crate) async fn read(&self, at: usize) {
        let Some(running) = self.running(at) else { return };
        let id = self.at(at).id;
        let at_least = self.oracle().newest();
        if self.bug == Some(Bug::StaleRead) {
            self.oracle().read(id, at_least, running.feed.snapshot().revision());
            return;
        }
        self.network.awake(id).await;
        let leader = running.raft.metrics().borrow().current_leader;
        let Some(leader) = leader else { return };
        let ask = self.network.ask(id, leader, |raft| async move { raft.get_read_log_id().await });
        let Ok(Some(Ok((Some(index), _)))) = tokio::time::timeout(TIMEOUT, ask).await else { return };
        let mut metrics = running.raft.metrics();
        let applied = metrics.wait_for(|m| m.last_applied >= Some(index));
        if let Ok(Ok(_)) = tokio::time::timeout(TIMEOUT, applied).await {
            self.oracle().read(id, at_least, running.feed.snapshot().revision());
        }
    }

    pub(crate) fn note_order(&self, failed: String) {
        *lock(&self.last_order) = failed;
    }

    /// Describes the state of all machines, for a test failure message.
    pub(crate) fn described(&self) -> String {
        let machines = self.places().into_iter().map(|at| {
            let machine = self.at(at);
            let metrics = machine.running.as_ref().map(|running| running.raft.metrics().borrow().to_string());
            format!("{at}: {} {:?} {}\n", machine.id, machine.condition, metrics.unwrap_or_default())
        });
        format!("{}last order: {}", machines.collect::<String>(), lock(&self.last_order))
    }

    /// Returns the ID, the revision and the store contents of each running replica.
    pub(crate) fn states(&self) -> Vec<(u64, Revision, String)> {
        let running = self.places().into_iter().filter_map(|at| {
            let machine = self.at(at);
            Some((machine.id, machine.running.clone()?))
        });
        running
            .map(|(id, running)| {
                self.catch_up(id, &running);
                let state = running.feed.snapshot();
                let text = state.iter().map(|r| format!("{r:?}\n")).collect();
                (id, state.revision(), text)
            })
            .collect()
    }
}
