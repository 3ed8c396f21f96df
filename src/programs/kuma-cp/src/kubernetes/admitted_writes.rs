//! The history and the audit log for writes through Kubernetes.
//!
//! Only the admission webhook learns the author of a write, and the API server may still refuse what the webhook allows. So the
//! replica that was asked remembers the write, and records it when its watch delivers that change.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use history::{HistoryRecord, WriteOrigin};
use kubernetes_convert::admission::{AdmissionRequest, Refusal, WriteOperation};
use kubernetes_store::ObjectConversion;
use logging::AUDIT_LOG;
use model::registry::KINDS;
use model::{Change, Key};
use serde_json::Value;
use server::limits::short_reason;
use store::{Event, KindFilter, Revision, Store, Txn};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use webhooks::{ReviewObserver, Webhook};

/// Finalizers can delay a deletion, and a watch can stall. A change that arrives later than this is not recorded.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// Anybody can send reviews. Beyond this number, the sender with the most waiting ones loses its oldest.
const WAITING_MAX: usize = 4096;
/// Records that wait for the API server. Further writes are only in the audit log.
const UNSTORED_MAX: usize = 1024;
/// How long a replica that shuts down waits for the writes that it has just allowed, and then for their records.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// It deletes what a deleted object owned, which the record of that object states.
const GARBAGE_COLLECTOR: &str = "system:serviceaccount:kube-system:generic-garbage-collector";

/// A write that the webhook has allowed.
struct AllowedWrite {
    /// See [`AdmittedWrites::fingerprint`].
    fingerprint: u64,
    author: String,
    /// The write has a later revision.
    revision: Revision,
    at: Instant,
}

/// The writes that this replica has allowed, and not seen yet.
pub(crate) struct AdmittedWrites {
    store: Arc<dyn Store>,
    conversion: ObjectConversion,
    /// The accounts whose writes are not those of users.
    controllers: Vec<String>,
    hasher: RandomState,
    /// The revision before the first review.
    start: Revision,
    /// By the sender of the review, oldest first.
    waiting: Mutex<BTreeMap<IpAddr, VecDeque<AllowedWrite>>>,
}

impl AdmittedWrites {
    /// `allowed_users` has the account of the control plane, which is in `system_namespace`.
    pub(crate) fn new(store: Arc<dyn Store>, system_namespace: &str, allowed_users: Vec<String>) -> Self {
        let prefix = format!("system:serviceaccount:{system_namespace}:");
        let own = allowed_users.into_iter().filter(|user| user.starts_with(&prefix));
        Self {
            start: store.snapshot().revision(),
            store,
            conversion: ObjectConversion::new(system_namespace),
            controllers: own.chain([GARBAGE_COLLECTOR.to_owned()]).collect(),
            hasher: RandomState::new(),
            waiting: Mutex::default(),
        }
    }

    /// Records the allowed writes that Kubernetes stores, until `stop`.
    pub(crate) async fn record(self: Arc<Self>, stop: CancellationToken) {
        let (sender, mut unstored) = mpsc::channel::<(HistoryRecord, Revision)>(UNSTORED_MAX);
        let drained = async {
            stop.cancelled().await;
            let newest = self.waiting().values().flatten().map(|write| write.at).max();
            if let Some(newest) = newest {
                tokio::time::sleep_until(newest + DRAIN_TIMEOUT).await;
            }
        };
        let following = async {
            tokio::select! {
                () = self.follow(sender) => {}
                () = drained => {}
            }
            tokio::time::sleep(DRAIN_TIMEOUT).await;
        };
        let storing = async {
            while let Some((record, revision)) = unstored.recv().await {
                record.store_after(&*self.store, revision).await;
            }
        };
        tokio::select! {
            () = following => {}
            () = storing => {}
        }
    }

    async fn follow(&self, unstored: mpsc::Sender<(HistoryRecord, Revision)>) {
        let kinds = KINDS.iter().copied().filter(|kind| history::has_history(*kind)).collect();
        let mut events = self.store.watch(Some(self.start), KindFilter::Only(kinds));
        while let Some(event) = events.next().await {
            let Event::Batch(batch) = event else {
                tracing::warn!("changes arrived faster than they were read: the history may miss some writes");
                continue;
            };
            for change in batch.changes.iter() {
                let Some(author) = self.take_author(change, batch.revision) else { continue };
                let action = match (&change.before, &change.after) {
                    (None, _) => "create",
                    (_, None) => "delete",
                    _ => "update",
                };
                tracing::info!(target: AUDIT_LOG, author, action, resource = %change.key, result = "success", "admission");
                let cascade = if change.after.is_none() { self.cascade(&change.key) } else { Vec::new() };
                let origin = WriteOrigin { author: &author, ..WriteOrigin::default() };
                if let Some(record) = HistoryRecord::new(std::iter::once(change).chain(&cascade), origin)
                    && unstored.try_send((record, batch.revision)).is_err()
                {
                    tracing::error!(resource = %change.key, "the history misses a write: its queue is full");
                }
            }
        }
    }

    /// What the garbage collector is about to delete after an owner.
    fn cascade(&self, owner: &Key) -> Vec<Change> {
        let deletions = self.store.snapshot().owned_by(owner).cloned().fold(Txn::new(), Txn::delete);
        history::predict_changes(&*self.store, &deletions)
    }

    /// Who was allowed to make this change. If several were, it is unknown whose write was stored, and all are named.
    fn take_author(&self, change: &Change, revision: Revision) -> Option<String> {
        let mut waiting = self.waiting();
        if waiting.is_empty() || !history::is_recorded(change) {
            return None;
        }
        let fingerprint = self.fingerprint(change);
        let now = Instant::now();
        let mut authors = BTreeSet::new();
        waiting.retain(|_, writes| {
            writes.retain(|write| now.duration_since(write.at) < WAIT_MAX);
            writes.retain(|write| {
                let is_match = write.fingerprint == fingerprint && write.revision < revision;
                authors.extend(is_match.then(|| write.author.clone()));
                !is_match
            });
            !writes.is_empty()
        });
        (!authors.is_empty()).then(|| short_reason(&Vec::from_iter(authors).join(" or ")))
    }

    /// A hash of the key and the result of a change. It has a fixed size, and keeps no secret.
    fn fingerprint(&self, Change { key, after, .. }: &Change) -> u64 {
        self.hasher.hash_one((key, after.as_ref().map(|after| (after.spec.json(), &after.meta.labels))))
    }

    /// The change that a request asks for; `None` if its object is not a resource.
    fn requested(&self, request: &AdmissionRequest) -> Option<Change> {
        let key = self.conversion.key(request.subject()).ok()??;
        let read = |object: &Value| self.conversion.resource(&key, object).ok().map(Arc::new);
        let after = if request.operation == WriteOperation::Delete { None } else { Some(read(&request.object)?) };
        Some(Change { before: read(&request.old_object), after, key })
    }

    fn remember(&self, sender: IpAddr, change: &Change, author: String) {
        let fingerprint = self.fingerprint(change);
        let revision = self.store.snapshot().revision();
        let mut waiting = self.waiting();
        if waiting.values().map(VecDeque::len).sum::<usize>() >= WAITING_MAX {
            waiting.values_mut().max_by_key(|writes| writes.len()).and_then(VecDeque::pop_front);
            waiting.retain(|_, writes| !writes.is_empty());
        }
        waiting.entry(sender).or_default().push_back(AllowedWrite {
            fingerprint,
            author,
            revision,
            at: Instant::now(),
        });
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<IpAddr, VecDeque<AllowedWrite>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ReviewObserver for AdmittedWrites {
    fn reviewed(&self, webhook: Webhook, sender: IpAddr, request: &AdmissionRequest, refusal: Option<&Refusal>) {
        let user = &request.user_info.username;
        if request.dry_run || self.controllers.contains(user) {
            return;
        }
        let Some(refusal) = refusal else {
            if matches!(webhook, Webhook::Validator | Webhook::SecretValidator)
                && let Some(change) = self.requested(request).filter(history::is_recorded)
            {
                self.remember(sender, &change, short_reason(user));
            }
            return;
        };
        let resource = match self.conversion.key(request.subject()) {
            Ok(Some(key)) => key.to_string(),
            _ => format!("{}/{}.{}", request.kind.kind, request.name, request.namespace),
        };
        // The messages about an invalid object can quote it.
        let detail = match refusal {
            Refusal::Invalid { violations, .. } => {
                format!(
                    "invalid fields: {}",
                    Vec::from_iter(violations.0.iter().map(|it| it.field.as_str())).join(", ")
                )
            }
            Refusal::Failed { code, .. } => format!("status {code}"),
            Refusal::Denied(message) | Refusal::Forbidden { message, .. } => message.clone(),
        };
        // Nothing proves who sent the review. Without the field `author`, the log limits these lines.
        tracing::info!(
            target: AUDIT_LOG,
            claimed_author = short_reason(user),
            %sender,
            action = format!("{:?}", request.operation).to_lowercase(),
            resource = short_reason(&resource),
            result = "refused",
            detail = short_reason(&detail),
            "admission"
        );
    }
}
