//! The outbox turns the changes of the local store into messages for the other control plane.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use model::kinds::references::source_fields;
use model::registry::SECRET;
use model::{Key, Resource};
use store::{ChangeBatch, Event, KindFilter, ReconnectPeriod, Revision, Snapshot, Store, Watch};
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, sleep_until};
use wire::zone_link as proto;

use super::digest::{add_copy, digest_copies};
use super::message;
use super::position::Position;
use super::receiver::Receiver;
use super::sent_revisions::{Concern, SentRevisions};
use crate::flow::{ResourceCopy, is_secret};

/// The target size of a message in bytes. Larger messages would delay small messages on the same stream.
const MESSAGE_BYTES: usize = 256 * 1024;

/// The outbox sends a position-only message after this many revisions that had no changes for the receiver. These messages keep
/// the receiver's position recent. The change feed keeps only the latest changes, so a receiver with an old position would need a
/// full sync after a reconnect.
const QUIET_REVISIONS_MAX: u64 = 1024;

/// How often the receiver gets a digest.
pub(crate) const DIGEST_INTERVAL: Duration = Duration::from_secs(60);

/// Produces the messages for one receiver. The outbox reads the store's change feed on demand, so no queue builds up for a slow
/// receiver.
pub struct Outbox {
    store: Arc<dyn Store>,
    store_id: String,
    receiver: Receiver,
    watch: Watch,
    /// Whether sending is paused because the stored endpoints may be outdated. The pause ends with the [`ReconnectPeriod`].
    is_paused: bool,
    /// The messages of the latest batch that have not been returned yet.
    ready: VecDeque<proto::Changes>,
    /// The full sync that is in progress, if any.
    full: Option<FullSync>,
    /// The revision of the latest position that was sent.
    told: u64,
    /// Which revisions had changes for the receiver.
    sent: watch::Sender<SentRevisions>,
    verification: Verification,
    resync_requests: ResyncRequests,
    /// How many resync requests were served.
    resyncs: u64,
}

/// The next step in verifying the receiver's copies. `Digest` and `Resync` wait until the outbox has sent all changes up to the
/// revision of their snapshot.
enum Verification {
    DueAt(Instant),
    Digest(Snapshot),
    Hashing(JoinHandle<u64>),
    Resync(Snapshot),
}

impl Verification {
    fn after_interval() -> Self {
        Self::DueAt(Instant::now() + DIGEST_INTERVAL)
    }
}

/// Tells an [`Outbox`] that its receiver has requested a resync.
#[derive(Clone, Default)]
pub(crate) struct ResyncRequests(watch::Sender<u64>);

impl ResyncRequests {
    /// Records how many resyncs the receiver has requested in total. The number comes from the field `resyncs` of an
    /// acknowledgment.
    pub(crate) fn update(&self, resyncs: u64) {
        self.0.send_replace(resyncs);
    }

    async fn until_more_than(&self, served: u64) -> u64 {
        self.0.subscribe().wait_for(|requests| *requests > served).await.map_or(served, |requests| *requests)
    }
}

/// A full sync in progress: a snapshot whose resources are being sent.
struct FullSync {
    revision: Revision,
    resources: std::vec::IntoIter<Arc<Resource>>,
    /// In a resync, the digest of the copies that were sent.
    digest: Option<u64>,
}

impl FullSync {
    fn new(snapshot: &Snapshot, receiver: &Receiver, digest: Option<u64>) -> Self {
        // Secrets are sent first, so that they arrive before the resources that refer to them.
        let others = snapshot.iter().filter(|resource| resource.key.kind != SECRET);
        let resources: Vec<_> =
            snapshot.list_kind(SECRET).chain(others).filter(|resource| receiver.may_get(resource)).cloned().collect();
        Self { revision: snapshot.revision(), resources: resources.into_iter(), digest }
    }
}

/// The deletion and the write that bring the receiver's copy of one resource up to date.
#[derive(Default)]
pub(super) struct Step {
    pub(super) gone: Option<Key>,
    pub(super) put: Option<ResourceCopy>,
}

impl Step {
    /// Computes the deletion and the write that turn the copy `before` into the copy `after`.
    pub(super) fn between(before: Option<ResourceCopy>, after: Option<ResourceCopy>) -> Self {
        if before == after {
            return Self::default();
        }
        // The name of a copy is computed from labels, so it can change. The copy with the previous name is then deleted.
        let gone = before.filter(|before| after.as_ref().is_none_or(|after| after.key != before.key));
        Self { gone: gone.map(|gone| gone.key), put: after }
    }
}

impl Outbox {
    /// Creates an outbox that resumes after the position `received`. The outbox starts with a full sync if there is no position,
    /// if the position belongs to another store, or if it is not in this store's history (for example after a rollback).
    pub fn new(store: Arc<dyn Store>, store_id: String, mut receiver: Receiver, received: Option<Position>) -> Self {
        let state = Arc::new(store.snapshot().in_effect());
        let received = received.filter(|position| position.store == store_id && position.leads_to(&state));
        let from = received.map(|position| Revision(position.revision));
        receiver.read_state(&state);
        if let Some(missed) = from.and_then(|from| state.since(from)) {
            receiver.rewind(missed);
        }
        let watch = store.watch(from, KindFilter::All).in_effect();
        let told = from.map_or(0, |from| from.0);
        let is_paused = ReconnectPeriod::find(&state).is_some();
        let verification = if from.is_some() { Verification::Digest(state) } else { Verification::after_interval() };
        let (ready, full, sent, resync_requests, resyncs) = Default::default();
        Self {
            store,
            store_id,
            receiver,
            watch,
            is_paused,
            ready,
            full,
            told,
            sent,
            verification,
            resync_requests,
            resyncs,
        }
        .with_sent_revisions(watch::Sender::default())
    }

    /// Whether a newly created outbox resumes at the receiver's position, instead of starting with a full sync.
    pub(crate) fn resumes(&self) -> bool {
        self.told > 0
    }

    pub(crate) fn resync_requests(&self) -> ResyncRequests {
        self.resync_requests.clone()
    }

    /// Publishes in `sent` which revisions have changes for the receiver.
    #[must_use]
    pub(crate) fn with_sent_revisions(self, sent: watch::Sender<SentRevisions>) -> Self {
        sent.send_modify(|sent| sent.restart(self.told));
        Self { sent, ..self }
    }

    /// The next message; `None` when the store has stopped. Cancel-safe.
    pub async fn next(&mut self) -> Option<proto::Changes> {
        if self.is_paused {
            ReconnectPeriod::wait_for_end(&*self.store).await;
            self.is_paused = false;
            self.start_full_sync();
        }
        loop {
            if let Some(message) = self.ready.pop_front() {
                return Some(message);
            }
            if let Some(message) = self.next_full_sync_message() {
                return Some(message);
            }
            let passed = Revision(self.sent.borrow().passed());
            match &mut self.verification {
                Verification::Digest(state) if state.revision() == passed => {
                    let state = Arc::clone(state);
                    let receiver = self.receiver.clone();
                    self.verification = Verification::Hashing(spawn_blocking(move || digest_copies(&state, receiver)));
                }
                Verification::Hashing(task) => {
                    let digest = task.await.ok();
                    self.verification = Verification::after_interval();
                    return Some(proto::Changes { digest, ..proto::Changes::default() });
                }
                Verification::Resync(state) if state.revision() == passed => {
                    let state = Arc::clone(state);
                    self.send_all(&state, Some(0));
                }
                Verification::Digest(_) | Verification::Resync(_) => self.read_feed().await?,
                Verification::DueAt(due) => {
                    let due = *due;
                    let requests = self.resync_requests();
                    let served = self.resyncs;
                    tokio::select! {
                        biased;
                        requests = requests.until_more_than(served) => {
                            (self.resyncs, self.verification) = (requests, Verification::Resync(self.read_state()));
                        }
                        () = sleep_until(due) => self.verification = Verification::Digest(self.read_state()),
                        read = self.read_feed() => read?,
                    }
                }
            }
        }
    }

    /// Returns the next message if one is available without waiting for a write, a request or a timer.
    #[cfg(test)]
    pub(crate) async fn next_ready(&mut self) -> Option<proto::Changes> {
        // Unconstrained, because tokio's cooperative budget would otherwise report `Pending` to a task that never yields.
        match futures::FutureExt::now_or_never(tokio::task::unconstrained(self.next())) {
            None if matches!(self.verification, Verification::Hashing(_)) => self.next().await,
            ready => ready.flatten(),
        }
    }

    /// Prepares the messages for the next event of the change feed. Returns `None` when the store has stopped.
    async fn read_feed(&mut self) -> Option<()> {
        match self.watch.next().await? {
            Event::Snapshot(snapshot) => self.send_all(&snapshot, None),
            Event::Batch(batch) if self.receiver.is_changed_by(&batch) => self.start_full_sync(),
            Event::Batch(batch) => self.send(&batch),
        }
        Some(())
    }

    /// The newest state. A policy that a rollout holds back has its previous version there.
    fn read_state(&self) -> Snapshot {
        Arc::new(self.store.snapshot().in_effect())
    }

    /// Skips the remaining changes, and starts a full sync of the newest state.
    fn start_full_sync(&mut self) {
        let snapshot = self.read_state();
        self.watch = self.store.watch(Some(snapshot.revision()), KindFilter::All).in_effect();
        self.send_all(&snapshot, None);
    }

    fn send_all(&mut self, snapshot: &Snapshot, digest: Option<u64>) {
        self.verification = Verification::after_interval();
        self.receiver.read_state(snapshot);
        self.full = Some(FullSync::new(snapshot, &self.receiver, digest));
    }

    fn next_full_sync_message(&mut self) -> Option<proto::Changes> {
        let full = self.full.as_mut()?;
        let mut message = proto::Changes { full: true, ..proto::Changes::default() };
        let mut bytes = 0;
        while bytes < MESSAGE_BYTES {
            let Some(resource) = full.resources.next() else {
                let revision = full.revision;
                message.digest = full.digest;
                self.full = None;
                self.complete(&mut message, revision);
                self.sent.send_modify(|sent| sent.restart(revision.0));
                break;
            };
            if let Some(copy) = self.receiver.copy(&resource) {
                full.digest = full.digest.map(|digest| add_copy(digest, &copy));
                bytes += message::size(&copy);
                message.puts.push(message::resource(&copy));
            }
        }
        Some(message)
    }

    fn send(&mut self, batch: &ChangeBatch) {
        let previous = self.receiver.clone();
        let started = tokio::time::Instant::now();
        self.receiver.follow(batch);
        let changed = batch.changes.iter().map(|change| {
            let to_copy = |resource: &Option<Arc<Resource>>, receiver: &Receiver| receiver.copy(resource.as_ref()?);
            Step::between(to_copy(&change.before, &previous), to_copy(&change.after, &self.receiver))
        });
        let steps: Vec<_> = self.steps_for_referenced_secrets(&previous, batch).into_iter().chain(changed).collect();
        if self.has_outdated_secret(batch, &steps) {
            return self.start_full_sync();
        }
        let mut message = proto::Changes::default();
        let mut bytes = 0;
        for Step { gone, put } in steps {
            if let Some(gone) = gone {
                let id = message::id(&gone);
                bytes += message::size_of_id(&id);
                message.deletes.push(id);
            }
            if let Some(copy) = put {
                bytes += message::size(&copy);
                message.puts.push(message::resource(&copy));
            }
            if bytes >= MESSAGE_BYTES {
                self.ready.push_back(std::mem::take(&mut message));
                bytes = 0;
            }
        }
        let is_quiet = self.ready.is_empty() && message.puts.is_empty() && message.deletes.is_empty();
        self.receiver.record_generation(started, !is_quiet);
        let concern = match (is_quiet, self.ready.is_empty()) {
            (true, _) => Concern::Nothing,
            (false, true) => Concern::Something,
            // The batch needs several messages, which the receiver may commit in separate transactions.
            (false, false) => Concern::Unknown,
        };
        self.sent.send_modify(|sent| sent.pass(batch.revision.0, concern));
        if is_quiet && batch.revision.0 < self.told + QUIET_REVISIONS_MAX {
            return;
        }
        self.complete(&mut message, batch.revision);
        self.ready.push_back(message);
    }

    /// Whether the steps would send an outdated secret: one that has since been replaced or deleted, or that the receiver no
    /// longer gets. A zone can ask for the changes since any revision, so without this check it could read old secrets.
    fn has_outdated_secret(&self, batch: &ChangeBatch, steps: &[Step]) -> bool {
        let mut sent = steps.iter().flat_map(|step| &step.put).filter(|copy| has_secret(copy)).peekable();
        if sent.peek().is_none() {
            return false;
        }
        let state = self.read_state();
        let mut receiver = self.receiver.clone();
        receiver.read_state(&state);
        let mut keys = receiver.touched_secrets(batch);
        keys.extend(batch.changes.iter().map(|change| change.key.clone()));
        let copies = keys.iter().filter_map(|key| receiver.copy(state.get(key)?));
        let allowed: BTreeMap<_, _> = copies.map(|copy| (copy.key, copy.spec)).collect();
        sent.any(|copy| allowed.get(&copy.key) != Some(&copy.spec))
    }

    /// Returns the steps that send or delete unchanged Secrets. When a batch adds or removes references to a Secret, the receiver
    /// may start or stop needing the Secret.
    fn steps_for_referenced_secrets(&self, previous: &Receiver, batch: &ChangeBatch) -> Vec<Step> {
        let mut touched = self.receiver.touched_secrets(batch);
        touched.retain(|secret| previous.refers_to(secret) != self.receiver.refers_to(secret));
        for change in &batch.changes {
            touched.remove(&change.key);
        }
        if touched.is_empty() {
            return Vec::new();
        }
        // This snapshot can be newer than the batch. In that case, the newer versions of the Secrets are sent now, and again
        // when the outbox reaches the batches that wrote them.
        let state = self.store.snapshot();
        let step = |secret: Key| {
            let put = state.get(&secret).and_then(|secret| self.receiver.copy(secret));
            Step { gone: (put.is_none() && previous.refers_to(&secret)).then_some(secret), put }
        };
        touched.into_iter().map(step).collect()
    }

    /// Adds the position to a message. The position tells the receiver that all changes up to `revision` have been sent.
    fn complete(&mut self, message: &mut proto::Changes, revision: Revision) {
        let fingerprint = self.store.snapshot().fingerprint_at(revision).map(|fingerprint| fingerprint.0);
        message.position = Some(proto::Position { store: self.store_id.clone(), revision: revision.0, fingerprint });
        self.told = revision.0;
    }
}

/// Whether a copy is a Secret, or contains an inline secret such as a key.
pub(super) fn has_secret(copy: &ResourceCopy) -> bool {
    is_secret(copy.key.kind) || source_fields(&copy.spec).iter().any(|field| field.source.insecure_inline.is_some())
}
