//! Changes of the other control plane, committed here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::registry::{SECRET, ZONE};
use model::{Key, Kind, Resource};
use store::{CommitError, Guard, Op, Quota, Revision, Snapshot, Store, Txn};
use wire::zone_link as proto;

use super::digest::DigestCheck;
use super::message::{self, RESOURCE_BYTES_MAX, ReceivedResource, UnreadableResource};
use super::position::{Caller, ExchangeState, Position};
use super::quota::ZoneUsage;
use super::refused_resource::{RefusedResource, WARNINGS};
use super::sender::Sender;
use super::stored_name::{sent_id, stored_key};
use super::token_guards::require_same_tokens;
use crate::flow::{Refused, ResourceCopy};

/// About how many bytes one transaction takes. What belongs together but is larger comes in several.
const TXN_BYTES: usize = 4 * 1024 * 1024;
/// The same for the memory of its parsed resources.
const TXN_MEMORY: usize = 64 << 20;

/// Parses received resources as it is iterated.
type Unparsed = Box<dyn ExactSizeIterator<Item = Result<ReceivedResource, InboxError>> + Send>;

/// Why changes could not be received. The link is closed, and resumes at the same position.
#[derive(Debug, thiserror::Error)]
pub enum InboxError {
    /// The store did not take them. A failed guard means that somebody else receives now, or that the Zone was
    /// deleted.
    #[error("could not store what was received: {0}")]
    Commit(#[from] CommitError),
    /// The message is not what the protocol says.
    #[error("a response with {kind} cannot be read: {cause}")]
    Malformed {
        /// The kind of its resources.
        kind: Kind,
        cause: String,
    },
    /// The thread that parses it panicked.
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
    /// The position could not be encoded.
    #[error("could not store how far was received: {0}")]
    Encoding(#[from] serde_json::Error),
}

/// Receives the changes of one sender, one connection long.
pub struct Inbox {
    store: Arc<dyn Store>,
    sender: Sender,
    /// What is to be stored, by key; `None` is a deletion. A later change replaces an earlier one.
    changes: BTreeMap<Key, Option<ResourceCopy>>,
    bytes: usize,
    memory: usize,
    /// What is stored and the sender has not named yet, while it sends everything.
    unnamed: Option<BTreeSet<Key>>,
    /// What was exchanged so far, as it is stored.
    exchange: ExchangeState,
    /// The version of its resource, as this inbox read or wrote it. Another connection of the same sender that
    /// wrote it since has taken over.
    version: Option<u64>,
    /// What was reported of what is not taken. That is done once, however often the same comes again.
    reported: Vec<RefusedResource>,
    quota: ZoneUsage,
    digests: DigestCheck,
    /// The state before the first message, while the sender sends everything.
    before_full: Option<Snapshot>,
}

/// Changes of one kind, by a protocol without positions.
pub(crate) struct KindChanges {
    pub(crate) kind: Kind,
    /// Whether `puts` are everything that there is of the kind.
    pub(crate) is_full: bool,
    pub(crate) puts: Unparsed,
    pub(crate) deletes: Vec<proto::ResourceId>,
}

/// A change after validation; `None` is a deletion.
type Validated = (Key, Option<Result<ResourceCopy, Refused>>);

/// How much has been received.
enum Progress {
    /// A part.
    Part,
    /// All that belongs together, which leads to a position where the protocol has such.
    Complete(Option<Position>),
}

impl Inbox {
    pub fn new(store: Arc<dyn Store>, sender: Sender) -> Self {
        let state = store.snapshot();
        let exchange = ExchangeState::read(&state, sender.zone());
        let version = state.get(&Position::key(sender.zone())).map(|stored| stored.meta.version);
        let reported = exchange.refused.clone();
        Self {
            digests: DigestCheck::new(&*store, sender.clone()),
            before_full: None,
            store,
            sender,
            changes: BTreeMap::new(),
            bytes: 0,
            memory: 0,
            unnamed: None,
            exchange,
            version,
            reported,
            quota: ZoneUsage::new("", Quota::default()),
        }
    }

    /// Refuses the resources of a zone that exceed this quota.
    pub fn limited_to(mut self, max: Quota) -> Self {
        self.quota = ZoneUsage::new(self.sender.zone().unwrap_or_default(), max);
        self.count_stored();
        self
    }

    fn count_stored(&mut self) {
        // Only zones have a limit.
        if self.sender.zone().is_none() {
            return;
        }
        let state = self.store.snapshot();
        let governed = state.iter().filter(|stored| self.sender.governs(stored));
        self.quota.count(governed.map(Arc::as_ref));
    }

    /// The inbox for a zone, with its quota.
    pub(crate) fn for_zone(store: Arc<dyn Store>, zone: &str, max: Quota) -> Self {
        Self::new(store, Sender::Zone { name: zone.into() }).limited_to(max)
    }

    /// How far the sender's store has been received.
    pub fn position(&self) -> Option<Position> {
        self.exchange.position.clone()
    }

    /// Where a new connection resumes. `None` while something is refused, so that it is tried again: its name may be free now, or
    /// there may be room for it.
    pub(crate) fn resumes_at(&self) -> Option<Position> {
        self.position().filter(|position| position.fingerprint.is_some() && self.refused().is_empty())
    }

    /// Whether something was refused for its size that would fit now. The sender has to send everything again, see [`Self::begin`].
    pub(crate) fn has_room_again(&self) -> bool {
        self.quota.has_room_again()
    }

    /// Resources that are not taken.
    pub fn refused(&self) -> &[RefusedResource] {
        &self.exchange.refused
    }

    /// The revision of the own store that holds what was received last; `None` when nothing was.
    pub fn revision(&self) -> Option<Revision> {
        self.version.map(Revision)
    }

    /// Takes a message. When a transaction of the sender is complete it is committed, and this is the answer: it
    /// names everything that is not taken until it changes. A digest is answered only if it differs.
    ///
    /// # Errors
    /// When it cannot be committed.
    pub async fn receive(&mut self, message: proto::Changes) -> Result<Option<proto::Received>, InboxError> {
        if let Some(digest) = message.digest.filter(|_| !message.full) {
            let differs = self.digests.compare(digest, self.store.snapshot()).await?;
            return Ok(self.position().filter(|_| differs).map(|position| self.answer(position.revision)));
        }
        if message.full && self.unnamed.is_none() {
            self.unnamed = Some(self.governed(None));
            self.exchange.refused.clear();
            self.before_full = Some(self.store.snapshot().without_history().into());
            // Somebody else may have changed the copies.
            self.count_stored();
        }
        let puts = Box::new(message.puts.into_iter().map(message::read).map(Ok));
        self.gather(puts, message.deletes).await?;
        let Some(position) = message.position else { return Ok(None) };
        let revision = position.revision;
        self.commit(Progress::Complete(Some(position.into()))).await?;
        self.report();
        if let Some((before, digest)) = self.before_full.take().zip(message.digest) {
            self.digests.finish_resync(digest, before, self.store.snapshot()).await?;
        }
        Ok(Some(self.answer(revision)))
    }

    /// The answer to all messages up to a revision of the sender's store.
    pub(crate) fn answer(&self, revision: u64) -> proto::Received {
        let refused = self.exchange.refused.iter().map(Into::into).collect();
        proto::Received { revision, refused, resyncs: self.digests.resyncs }
    }

    /// Begins to receive from a zone. After another store or another token it must send everything again: a thief may have changed its
    /// resources here.
    ///
    /// # Errors
    /// When it cannot be written.
    pub(crate) async fn begin_with(&mut self, caller: Caller) -> Result<(), InboxError> {
        if self.exchange.caller.as_ref() == Some(&caller) { Ok(()) } else { self.begin_anew(Some(caller)).await }
    }

    /// Forgets the position, so that everything must be sent again. Connections that began earlier store nothing any more.
    ///
    /// # Errors
    /// When it cannot be written.
    pub(crate) async fn begin(&mut self) -> Result<(), InboxError> {
        self.begin_anew(None).await
    }

    async fn begin_anew(&mut self, caller: Option<Caller>) -> Result<(), InboxError> {
        (self.exchange.position, self.exchange.caller) = (None, caller);
        let txn = self.guarded();
        self.write(txn).await
    }

    /// Takes changes by a protocol without positions, and gives what is not taken of them and was not reported yet.
    ///
    /// # Errors
    /// When they cannot be committed.
    pub(crate) async fn receive_kind(&mut self, changes: KindChanges) -> Result<Vec<RefusedResource>, InboxError> {
        if changes.is_full {
            self.unnamed = Some(self.governed(Some(changes.kind)));
            self.exchange.refused.retain(|refused| refused.kind != changes.kind.name);
        }
        self.gather(changes.puts, changes.deletes).await?;
        self.commit(Progress::Complete(None)).await?;
        Ok(self.report())
    }

    /// Takes what was received. What is both deleted and there has come back.
    async fn gather(&mut self, puts: Unparsed, deletes: Vec<proto::ResourceId>) -> Result<(), InboxError> {
        for id in deletes {
            self.bytes += message::size_of_id(&id);
            self.exchange.refused.retain(|refused| !refused.is(&id));
            match message::read_id(&id) {
                Ok(key) => drop(self.changes.insert(stored_key(key, self.store.namespace_of_copies()), None)),
                // There is none here either.
                Err(error) => tracing::debug!(%error, "a deletion of an unknown type"),
            }
        }
        for resource in collect_blocking(puts).await? {
            self.put(resource?);
            if self.bytes >= TXN_BYTES || self.memory >= TXN_MEMORY {
                self.commit(Progress::Part).await?;
            }
        }
        if self.bytes >= TXN_BYTES {
            self.commit(Progress::Part).await?;
        }
        Ok(())
    }

    /// The keys of resources that the sender decides over, of one kind or of all.
    fn governed(&self, kind: Option<Kind>) -> BTreeSet<Key> {
        let state = self.store.snapshot();
        let key = |stored: &Arc<Resource>| self.sender.governs(stored).then(|| stored.key.clone());
        match kind {
            Some(kind) => state.list_kind(kind).filter_map(key).collect(),
            None => state.iter().filter_map(key).collect(),
        }
    }

    fn put(&mut self, ReceivedResource { id, copy }: ReceivedResource) {
        if let (Some(unnamed), Ok(key)) = (&mut self.unnamed, message::read_id(&id)) {
            unnamed.remove(&stored_key(key, self.store.namespace_of_copies()));
        }
        match copy {
            Ok(copy) => {
                let bytes = message::size(&copy);
                if bytes > RESOURCE_BYTES_MAX {
                    self.refuse(&id, &UnreadableResource::TooLong(bytes));
                    return;
                }
                self.bytes += bytes;
                self.memory += store::memory_of(&copy.labels, &copy.spec, copy.status.as_ref());
                let key = stored_key(copy.key, self.store.namespace_of_copies());
                self.changes.insert(key.clone(), Some(ResourceCopy { key, ..copy }));
            }
            Err(error) => self.refuse(&id, &error),
        }
    }

    fn refuse(&mut self, id: &proto::ResourceId, error: &dyn std::fmt::Display) {
        let kind = model::registry::by_name(&id.r#type).map_or("unknown", |kind| kind.name);
        let zone = self.sender.zone().unwrap_or("Global").to_owned();
        metrics::counter!("kds_nack_total", "zone_name" => zone, "resource_type" => kind).increment(1);
        let refused = &mut self.exchange.refused;
        refused.retain(|refused| !refused.is(id));
        RefusedResource::new(id, error).add_to(refused);
    }

    /// Logs what was not taken, and gives what is new of it.
    fn report(&mut self) -> Vec<RefusedResource> {
        let is_new = |refused: &&RefusedResource| !self.reported.contains(refused);
        let new: Vec<_> = self.exchange.refused.iter().filter(is_new).cloned().collect();
        for RefusedResource { kind, mesh, name, reason } in new.iter().filter(|_| WARNINGS.allows()) {
            tracing::warn!(kind, mesh, name, reason, "a resource is not taken");
        }
        self.reported.clone_from(&self.exchange.refused);
        new
    }

    /// Commits what has gathered.
    async fn commit(&mut self, progress: Progress) -> Result<(), InboxError> {
        let state = self.store.snapshot();
        if matches!(progress, Progress::Complete(_)) {
            // What the sender governs and did not name is gone there.
            self.changes.extend(self.unnamed.take().into_iter().flatten().map(|key| (key, None)));
        }
        let mut changes = self.validated(&state).await?;
        if self.sender.zone().is_some() {
            // Deletions make room for the rest.
            changes.sort_by_key(|(_, copy)| copy.is_some());
        }
        let mut txn = self.guarded();
        for (key, copy) in changes {
            let stored = state.get(&key).map(Arc::as_ref);
            let Some(copy) = copy else {
                let Some(stored) = stored.filter(|stored| self.sender.governs(stored)) else { continue };
                if let Some(reason) = self.sender.why_kept(&state, stored) {
                    self.refuse(&self.sent_id(&key), &reason);
                } else {
                    self.quota.release(stored);
                    txn = txn.delete(key);
                }
                continue;
            };
            let id = self.sent_id(&key);
            match copy {
                Ok(copy) if stored.is_some_and(|stored| copy.equals(stored)) => {
                    self.exchange.refused.retain(|refused| !refused.is(&id));
                }
                Ok(copy) => {
                    if let Err(over) = self.quota.replace(stored, &copy) {
                        self.refuse(&id, &format_args!("{over} on the global control plane"));
                        continue;
                    }
                    self.exchange.refused.retain(|refused| !refused.is(&id));
                    // Another zone can get the name while this one waits for its validation.
                    txn.guards.extend((stored.is_none() && self.sender.zone().is_some()).then_some(Guard::Absent(key)));
                    txn = txn.put_with(self.sender.put(copy));
                }
                Err(refused) => self.refuse(&id, &refused),
            }
        }
        if let Progress::Complete(position) = progress {
            self.exchange.position = position;
        }
        txn.ops.sort_by_key(turn);
        if txn.is_empty() && self.exchange == ExchangeState::read(&state, self.sender.zone()) {
            return Ok(());
        }
        self.write(txn).await
    }

    /// Takes what has gathered: each copy as it is to be stored in `state`, or why it is not.
    async fn validated(&mut self, state: &Snapshot) -> Result<Vec<Validated>, InboxError> {
        let (sender, state) = (self.sender.clone(), state.clone());
        let validate = move |(key, copy): (Key, Option<ResourceCopy>)| {
            let copy = copy.map(|copy| sender.accept(copy, state.get(&key).map(Arc::as_ref), &state));
            (key, copy)
        };
        (self.bytes, self.memory) = (0, 0);
        collect_blocking(std::mem::take(&mut self.changes).into_iter().map(validate)).await
    }

    /// How the sender calls a stored resource.
    fn sent_id(&self, key: &Key) -> proto::ResourceId {
        sent_id(key, self.store.namespace_of_copies())
    }

    /// Commits a transaction. Each includes the position, so that only one of two connections can continue.
    async fn write(&mut self, txn: Txn) -> Result<(), InboxError> {
        let started = std::time::Instant::now();
        let exchange = self.exchange.put(self.sender.zone())?;
        let whole = txn.clone().put_with(exchange);
        let committed = match self.store.commit(whole).await {
            // It is too large, or has a resource that Kubernetes does not take. The same would come again for ever.
            Err(CommitError::Refused(_)) if !txn.is_empty() => {
                self.write_in_parts(&txn).await?;
                // What was refused has freed no memory, and has taken none.
                self.count_stored();
                let rest = self.guarded().put_with(self.exchange.put(self.sender.zone())?);
                self.store.commit(rest).await?
            }
            committed => committed?,
        };
        metrics::histogram!("kds_resources_sync").record(server::measure::elapsed_ms(started));
        self.version = Some(committed.revision.0);
        Ok(())
    }

    /// Commits the operations in their order. A part that is refused is halved; a single operation is noted.
    async fn write_in_parts(&mut self, whole: &Txn) -> Result<(), InboxError> {
        let guards: BTreeMap<_, _> = whole.guards.iter().filter_map(|guard| Some((guard.key()?, guard))).collect();
        let mut parts = vec![whole.ops.as_slice()];
        while let Some(part) = parts.pop() {
            let mut txn = Txn { ops: part.to_vec(), ..self.guarded() };
            txn.guards.extend(part.iter().filter_map(|op| guards.get(op.key())).map(|guard| (*guard).clone()));
            match (self.store.commit(txn).await, part) {
                (Err(CommitError::Refused(why)), [op]) => self.refuse(&self.sent_id(op.key()), &why),
                (Err(CommitError::Refused(_)), [_, _, ..]) => parts.extend(part.chunks(part.len().div_ceil(2)).rev()),
                (committed, _) => drop(committed?),
            }
        }
        Ok(())
    }

    /// A transaction that fails when another connection of this sender took over, or its token may have been withdrawn.
    fn guarded(&self) -> Txn {
        let txn = match &self.sender {
            Sender::Global { term } => Txn::new().require_term(*term),
            Sender::Zone { name } => {
                require_same_tokens(Txn::new().require_present(Key::global(ZONE, name)), &self.store.snapshot(), name)
            }
        };
        let exchange = Position::key(self.sender.zone());
        match self.version {
            Some(version) => txn.require_version(exchange, version),
            None => txn.require_absent(exchange),
        }
    }
}

/// Parses or validates resources on a blocking thread.
async fn collect_blocking<T: Send + 'static>(
    work: impl ExactSizeIterator<Item = T> + Send + 'static,
) -> Result<Vec<T>, InboxError> {
    Ok(if work.len() == 0 { Vec::new() } else { tokio::task::spawn_blocking(|| work.collect()).await? })
}

/// When an operation has its turn. Where resources are written one by one, a Secret must be there before what refers to
/// it, and go after it.
fn turn(op: &Op) -> u8 {
    match op {
        Op::Put(put) if put.key.kind == SECRET => 0,
        Op::Delete(key) if key.kind == SECRET => 2,
        Op::Put(_) | Op::PutStatus { .. } | Op::Delete(_) => 1,
    }
}
