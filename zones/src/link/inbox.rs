//! The inbox validates the changes from the other control plane, and commits them to the local store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::registry::{CONFIG, SECRET, ZONE};
use model::{Key, Kind, Resource};
use store::{CommitError, Guard, Op, Quota, Revision, Snapshot, State, Store, Txn};
use wire::zone_link as proto;

use super::digest::DigestCheck;
use super::message::{self, RESOURCE_BYTES_MAX, ReceivedResource, UnreadableResource};
use super::other_global::{PendingChanges, SenderCheck, Verdict};
use super::position::{Caller, ExchangeState, Position};
use super::quota::ZoneUsage;
use super::refused_resource::{RefusedResource, WARNINGS};
use super::sender::Sender;
use super::stored_name::{sent_id, stored_key};
use super::token_guards::require_same_tokens;
use crate::flow::{Refused, ResourceCopy};

/// The target size of a transaction in bytes. A larger set of changes is committed in several transactions.
const TXN_BYTES: usize = 4 * 1024 * 1024;
/// The target size in memory of the parsed resources of one transaction, in bytes.
const TXN_MEMORY: usize = 64 << 20;

/// An iterator that parses received resources lazily.
type Unparsed = Box<dyn ExactSizeIterator<Item = Result<ReceivedResource, InboxError>> + Send>;

/// Why changes could not be received. The link is closed, and resumes at the same position.
#[derive(Debug, thiserror::Error)]
pub enum InboxError {
    /// The store did not commit the changes. If a precondition (guard) of the transaction failed, another connection may have
    /// taken over, or the Zone resource may have been deleted.
    #[error("could not store the received changes: {0}")]
    Commit(#[from] CommitError),
    /// The message violates the protocol.
    #[error("a response with {kind} cannot be read: {cause}")]
    Malformed {
        /// The kind of the resources in the message.
        kind: Kind,
        cause: String,
    },
    /// The inbox has discarded changes of a global control plane that may now change the zone.
    #[error("the cluster ID of the global control plane is accepted now, reconnecting to receive its resources")]
    SenderAccepted,
    /// The thread that parses or validates the message panicked.
    #[error(transparent)]
    Ended(#[from] tokio::task::JoinError),
    /// The position could not be encoded.
    #[error("could not encode the position of the received changes: {0}")]
    Encoding(#[from] serde_json::Error),
}

/// Receives the changes of one sender for the duration of one connection.
pub struct Inbox {
    store: Arc<dyn Store>,
    sender: Sender,
    sender_check: SenderCheck,
    /// The changes that wait to be committed, by key; `None` is a deletion. A later change replaces an earlier one.
    changes: BTreeMap<Key, Option<ResourceCopy>>,
    bytes: usize,
    memory: usize,
    /// During a full sync: the stored copies that the sender has not sent yet. Copies that are still in this set at the end of
    /// the sync are deleted.
    not_yet_sent: Option<BTreeSet<Key>>,
    /// The position in the sender's feed, the rejected resources and the sender's identity. All are stored with each commit.
    exchange: ExchangeState,
    /// The version of the Config that stores `exchange`, as this inbox last read or wrote it. If the stored version differs,
    /// another connection of the same sender has taken over.
    version: Option<u64>,
    /// The rejections that were already reported. Each is reported once, however often the resource is sent again.
    reported: Vec<RefusedResource>,
    quota: ZoneUsage,
    digests: DigestCheck,
    /// During a full sync: the state of the local store before the sync began.
    before_full: Option<Snapshot>,
}

/// The changes to resources of one kind, received over KDS. Unlike the link, KDS has no resume positions.
pub(crate) struct KindChanges {
    pub(crate) kind: Kind,
    /// Whether `puts` contains all resources of the kind.
    pub(crate) is_full: bool,
    pub(crate) puts: Unparsed,
    pub(crate) deletes: Vec<proto::ResourceId>,
}

/// A change after validation; `None` is a deletion.
type Validated = (Key, Option<Result<ResourceCopy, Refused>>);

/// Whether a local commit completes one of the sender's transactions, which may be split across several commits.
enum Progress {
    /// More changes of the same transaction will follow.
    Part,
    /// The transaction is complete. Contains the sender's position after the transaction, or `None` for KDS, which has no
    /// positions.
    Complete(Option<Position>),
}

impl Inbox {
    /// Creates an inbox that continues from the stored position of this sender.
    pub fn new(store: Arc<dyn Store>, sender: Sender) -> Self {
        let state = store.snapshot();
        let exchange = ExchangeState::read(&state, sender.zone());
        let version = state.get(&Position::key(sender.zone())).map(|stored| stored.meta.version);
        let reported = exchange.refused.clone();
        Self {
            digests: DigestCheck::new(&*store, sender.clone()),
            before_full: None,
            sender_check: SenderCheck::new(&sender, &state),
            store,
            sender,
            changes: BTreeMap::new(),
            bytes: 0,
            memory: 0,
            not_yet_sent: None,
            exchange,
            version,
            reported,
            quota: ZoneUsage::new("", Quota::default()),
        }
    }

    /// Sets the quota of the sending zone. Resources that exceed the quota are rejected.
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

    /// Creates an inbox that receives from `zone`, and enforces the quota `max`.
    pub(crate) fn for_zone(store: Arc<dyn Store>, zone: &str, max: Quota) -> Self {
        Self::new(store, Sender::Zone { name: zone.into() }).limited_to(max)
    }

    /// The position up to which the sender's changes have been received.
    pub fn position(&self) -> Option<Position> {
        self.exchange.position.clone()
    }

    /// The position at which a new connection resumes. Returns `None` if there are rejected resources, which forces a full sync.
    /// The full sync retries these resources, because a name conflict may have been resolved or quota freed in the meantime.
    pub(crate) fn resumes_at(&self) -> Option<Position> {
        self.position().filter(|position| position.fingerprint.is_some() && self.refused().is_empty())
    }

    /// Whether a resource that exceeded the quota would fit now. To receive the resource again, call [`Self::begin`], which
    /// forces a full sync.
    pub(crate) fn has_room_again(&self) -> bool {
        self.quota.has_room_again()
    }

    /// Whether the sender is known to be allowed to change the store.
    pub(crate) fn has_checked_sender(&self) -> bool {
        matches!(self.sender_check, SenderCheck::Unnecessary | SenderCheck::Passed)
    }

    /// The sender's resources that are currently rejected.
    pub fn refused(&self) -> &[RefusedResource] {
        &self.exchange.refused
    }

    /// The revision of the local store at which the latest received changes were committed; `None` if nothing was ever received.
    pub fn revision(&self) -> Option<Revision> {
        self.version.map(Revision)
    }

    /// Handles a message of the link. If the message completes one of the sender's transactions, commits the transaction and
    /// returns an acknowledgment that lists all currently rejected resources. A message with a digest is answered only if the
    /// digest does not match the stored copies; that answer requests a resync.
    ///
    /// # Errors
    /// If the changes cannot be committed.
    pub async fn receive(&mut self, message: proto::Changes) -> Result<Option<proto::Received>, InboxError> {
        if let Some(digest) = message.digest.filter(|_| !message.full) {
            let is_refused = matches!(self.sender_check, SenderCheck::Failed(_));
            let differs = !is_refused && self.digests.compare(digest, self.store.snapshot()).await?;
            return Ok(self.position().filter(|_| differs).map(|position| self.answer(position.revision)));
        }
        if message.full && self.not_yet_sent.is_none() {
            self.not_yet_sent = Some(self.governed(None));
            self.exchange.refused.clear();
            self.before_full = Some(self.store.snapshot().without_history().into());
            // Recount the quota usage, because another writer may have changed the copies.
            self.count_stored();
        }
        let puts = Box::new(message.puts.into_iter().map(message::read).map(Ok));
        self.gather(puts, message.deletes).await?;
        let Some(position) = message.position else { return Ok(None) };
        self.commit(Progress::Complete(Some(position.into()))).await?;
        self.report();
        if let Some((before, digest)) = self.before_full.take().zip(message.digest) {
            self.digests.finish_resync(digest, before, self.store.snapshot()).await?;
        }
        Ok(Some(self.answer(self.position().map_or(0, |position| position.revision))))
    }

    /// Builds the acknowledgment of all messages up to a revision of the sender's store.
    pub(crate) fn answer(&self, revision: u64) -> proto::Received {
        let refused = self.exchange.refused.iter().map(Into::into).collect();
        proto::Received { revision, refused, resyncs: self.digests.resyncs }
    }

    /// Starts to receive from a zone. Forces a full sync if the zone's store ID or token has changed since the previous
    /// connection. The previous client may have been an attacker with a stolen token, so the stored copies cannot be trusted.
    ///
    /// # Errors
    /// If the reset position cannot be stored.
    pub(crate) async fn begin_with(&mut self, caller: Caller) -> Result<(), InboxError> {
        if self.exchange.caller.as_ref() == Some(&caller) { Ok(()) } else { self.reset_position(Some(caller)).await }
    }

    /// Resets the position, which forces a full sync. Connections that were opened earlier can no longer commit.
    ///
    /// # Errors
    /// If the reset position cannot be stored.
    pub(crate) async fn begin(&mut self) -> Result<(), InboxError> {
        self.reset_position(None).await
    }

    async fn reset_position(&mut self, caller: Option<Caller>) -> Result<(), InboxError> {
        (self.exchange.position, self.exchange.caller) = (None, caller);
        let txn = self.guarded();
        self.write(txn).await
    }

    /// Commits the changes of one KDS response, and returns the rejections that have not been reported before.
    ///
    /// # Errors
    /// If the changes cannot be committed.
    pub(crate) async fn receive_kind(&mut self, changes: KindChanges) -> Result<Vec<RefusedResource>, InboxError> {
        if changes.is_full {
            self.not_yet_sent = Some(self.governed(Some(changes.kind)));
            self.exchange.refused.retain(|refused| refused.kind != changes.kind.name);
        }
        self.gather(changes.puts, changes.deletes).await?;
        self.commit(Progress::Complete(None)).await?;
        Ok(self.report())
    }

    /// Buffers received changes, and commits the buffer when it grows too large. A resource that is in both `puts` and `deletes`
    /// was deleted and then created again.
    async fn gather(&mut self, puts: Unparsed, deletes: Vec<proto::ResourceId>) -> Result<(), InboxError> {
        for id in deletes {
            self.bytes += message::size_of_id(&id);
            self.exchange.refused.retain(|refused| !refused.is(&id));
            match message::read_id(&id) {
                Ok(key) => drop(self.changes.insert(stored_key(key, self.store.namespace_of_copies()), None)),
                // The local store cannot have a resource of an unknown kind, so there is nothing to delete.
                Err(error) => tracing::debug!(%error, "ignored the deletion of a resource of an unknown kind"),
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

    /// The keys of the stored resources that the sender owns, of one kind or of all kinds.
    fn governed(&self, kind: Option<Kind>) -> BTreeSet<Key> {
        let state = self.store.snapshot();
        let key = |stored: &Arc<Resource>| self.sender.governs(stored).then(|| stored.key.clone());
        match kind {
            Some(kind) => state.list_kind(kind).filter_map(key).collect(),
            None => state.iter().filter_map(key).collect(),
        }
    }

    fn put(&mut self, ReceivedResource { id, copy }: ReceivedResource) {
        if let (Some(not_yet_sent), Ok(key)) = (&mut self.not_yet_sent, message::read_id(&id)) {
            not_yet_sent.remove(&stored_key(key, self.store.namespace_of_copies()));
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

    /// Logs and returns the rejections that have not been reported before.
    fn report(&mut self) -> Vec<RefusedResource> {
        let is_new = |refused: &&RefusedResource| !self.reported.contains(refused);
        let new: Vec<_> = self.exchange.refused.iter().filter(is_new).cloned().collect();
        for RefusedResource { kind, mesh, name, reason } in new.iter().filter(|_| WARNINGS.allows()) {
            tracing::warn!(kind, mesh, name, reason, "rejected a resource from the other control plane");
        }
        self.reported.clone_from(&self.exchange.refused);
        new
    }

    /// Validates and commits the pending changes.
    async fn commit(&mut self, progress: Progress) -> Result<(), InboxError> {
        let state = self.store.snapshot();
        let is_complete = matches!(progress, Progress::Complete(_));
        let pending = PendingChanges { changes: &self.changes, not_sent: self.not_yet_sent.as_ref(), is_complete };
        match self.sender_check.decide(&state, &pending) {
            Verdict::Commit => self.exchange.other_global = None,
            Verdict::Wait => return Ok(()),
            Verdict::Discard(exchange) => return self.discard(&state, exchange, is_complete).await,
            Verdict::Reconnect => return Err(InboxError::SenderAccepted),
        }
        if is_complete {
            // Copies that a full sync did not include no longer exist at the sender.
            self.changes.extend(self.not_yet_sent.take().into_iter().flatten().map(|key| (key, None)));
        }
        let mut changes = self.validated(&state).await?;
        if self.sender.zone().is_some() {
            // Apply deletions first, because they free quota for the other changes.
            changes.sort_by_key(|(_, copy)| copy.is_some());
        }
        let mut txn = self.guarded();
        for (key, copy) in changes {
            let stored = state.get(&key).map(Arc::as_ref);
            let Some(copy) = copy else {
                let Some(stored) = stored.filter(|stored| self.sender.governs(stored)) else { continue };
                if let Some(reason) = self.sender.reason_to_keep(&state, stored) {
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
                    // Another zone may have taken the name while this copy was being validated.
                    txn.guards.extend((stored.is_none() && self.sender.zone().is_some()).then_some(Guard::Absent(key)));
                    txn = txn.put_with(self.sender.put(copy));
                }
                Err(refused) => self.refuse(&id, &refused),
            }
        }
        if let Progress::Complete(position) = progress {
            self.exchange.position = position;
        }
        txn.ops.sort_by_key(write_order);
        if txn.is_empty() && self.exchange == ExchangeState::read(&state, self.sender.zone()) {
            return Ok(());
        }
        self.write(txn).await
    }

    /// Drops the pending changes, and stores only `exchange`.
    async fn discard(&mut self, state: &State, exchange: ExchangeState, is_complete: bool) -> Result<(), InboxError> {
        self.changes.clear();
        self.not_yet_sent.take_if(|_| is_complete);
        (self.bytes, self.memory, self.before_full, self.exchange) = (0, 0, None, exchange);
        if self.exchange == ExchangeState::read(state, None) { Ok(()) } else { self.write(self.guarded()).await }
    }

    /// Takes the pending changes and validates them against `state`. For each copy, returns either the form to store or the
    /// reason for its rejection.
    async fn validated(&mut self, state: &Snapshot) -> Result<Vec<Validated>, InboxError> {
        let sender = self.sender.clone();
        let state = state.clone();
        let validate = move |(key, copy): (Key, Option<ResourceCopy>)| {
            let copy = copy.map(|copy| sender.accept(copy, state.get(&key).map(Arc::as_ref), &state));
            (key, copy)
        };
        (self.bytes, self.memory) = (0, 0);
        collect_blocking(std::mem::take(&mut self.changes).into_iter().map(validate)).await
    }

    /// The ID by which the sender knows a stored resource.
    fn sent_id(&self, key: &Key) -> proto::ResourceId {
        sent_id(key, self.store.namespace_of_copies())
    }

    /// Commits a transaction together with the position. Every transaction is guarded by the version of the stored position, so
    /// if two connections of the same sender compete, only one can continue.
    async fn write(&mut self, txn: Txn) -> Result<(), InboxError> {
        let started = tokio::time::Instant::now();
        let exchange = self.exchange.put(self.sender.zone())?;
        let whole = txn.clone().put_with(exchange);
        let committed = match self.store.commit(whole).await {
            // The transaction is too large, or Kubernetes rejects one of its resources. A retry would fail in the same way, so
            // split the transaction.
            Err(CommitError::Refused(_)) if !txn.is_empty() => {
                self.write_in_parts(&txn).await?;
                // Recount the quota usage, because rejected operations have neither freed nor used any quota.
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

    /// Commits the operations in order, in several transactions. A batch that the store rejects is split in half repeatedly,
    /// until the individual failing operations are found and recorded as rejections.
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

    /// Starts a transaction that fails if another connection of this sender has taken over, or if the sender's token may have
    /// been revoked.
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

/// The sort key of an operation. Some stores write resources one by one, so a Secret must be created before the resources that
/// refer to it, and deleted after them. No copy must be stored beside the cluster ID that a standalone zone had.
fn write_order(op: &Op) -> u8 {
    match op {
        Op::Put(put) if put.key.kind == CONFIG => 0,
        Op::Put(put) if put.key.kind == SECRET => 1,
        Op::Delete(key) if key.kind == SECRET => 3,
        Op::Put(_) | Op::PutStatus { .. } | Op::Delete(_) => 2,
    }
}
