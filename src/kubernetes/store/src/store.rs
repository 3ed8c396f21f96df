//! [`KubernetesStore`]: the resources of a control plane, kept by Kubernetes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use kubernetes_client::{KubernetesApi, Watcher};
use model::kinds::conditions::Condition;
use model::registry::KINDS;
use model::{Key, Kind};
use store::{
    Atomicity, CommitError, Committed, KindFilter, Leadership, ReadError, ReadPosition, Revision, Snapshot, Store, Txn,
    Watch,
};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::access::{self, KubernetesStoreError};
use crate::commit::Writer;
use crate::lease::{Candidate, ElectionSettings, Renewals};
use crate::location::{Locations, ObjectId};
use crate::mirror::Mirror;
use crate::object::StoredObject;
use crate::policy_status::{PolicyObject, StatusWriteError};

/// A [`Store`] whose resources are objects of Kubernetes. Clones are the same store.
///
/// Every process that opens it follows all objects by watches, so that it reads without asking. Transactions are atomic for
/// each resource only, see [`Atomicity::Resource`]. A transaction waits only for those that write the objects that it names.
/// Revisions count what this process has seen.
#[derive(Clone)]
pub struct KubernetesStore {
    inner: Arc<Inner>,
    /// Ends the tasks when the last clone is dropped.
    _stop: Arc<DropGuard>,
}

struct Inner {
    api: KubernetesApi,
    locations: Locations,
    mirror: Mirror,
    leadership: watch::Receiver<Leadership>,
    renewals: Renewals,
    epoch: String,
    /// Anonymous clients can cause reads of single objects, so only one runs at a time.
    single_reads: Semaphore,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl KubernetesStore {
    /// Reads all resources, begins to follow them, and takes part in the election of the leader. `origin` is the value of
    /// `kuma.io/origin` on the resources of this control plane.
    ///
    /// # Errors
    /// When definitions, credentials or rights are missing. It waits for an API server that is unavailable.
    pub async fn open(
        api: KubernetesApi,
        system_namespace: &str,
        origin: &'static str,
        election: ElectionSettings,
    ) -> Result<Self, KubernetesStoreError> {
        let locations = Locations { system_namespace: system_namespace.into() };
        let retrying = api.retrying(Duration::MAX);
        let lists = join_all(KINDS.iter().map(async |kind| {
            let list = retrying.list::<StoredObject>(&locations.collection(*kind)).await;
            (*kind, list)
        }));
        let mut listed = Vec::new();
        let mut errors = Vec::new();
        for (kind, list) in lists.await {
            match list {
                Ok(list) => listed.push((kind, list)),
                Err(error) => errors.push((kind, error)),
            }
        }
        access::diagnose(errors)?;
        access::check_rights(&retrying, system_namespace).await?;
        let versions: Vec<_> =
            listed.iter().map(|(kind, list)| (*kind, list.metadata.resource_version.clone())).collect();
        let candidate = Candidate::new(api.clone(), system_namespace, election);
        let inner = Arc::new(Inner {
            api,
            mirror: Mirror::new(locations.clone(), origin, listed),
            locations,
            leadership: candidate.leadership(),
            renewals: candidate.renewals.clone(),
            epoch: uuid::Uuid::new_v4().to_string(),
            single_reads: Semaphore::new(1),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        let (decided, decision) = oneshot::channel();
        inner.tasks.spawn(background::named("leader election", candidate.run(decided, inner.stop.clone())));
        for (kind, version) in versions {
            inner.tasks.spawn(background::named("Kubernetes watch", follow(Arc::clone(&inner), kind, version)));
        }
        inner.tasks.close();
        // An error says that the election has ended, and with it the store.
        decision.await.ok();
        let stop = Arc::new(inner.stop.clone().drop_guard());
        Ok(Self { inner, _stop: stop })
    }

    /// Why changes in the cluster may not reach the proxies of this process; `None` while they do.
    pub fn outage(&self) -> Option<String> {
        self.inner.api.stalled_watch().or_else(|| self.inner.renewals.overdue())
    }

    /// The objects of the policies and rollouts, by kind. A snapshot that is taken afterwards has these generations, or later ones.
    pub fn policy_objects(&self) -> Vec<Arc<PolicyObject>> {
        self.inner.mirror.policies()
    }

    /// Writes the `Ready` condition for this version of a policy. If the object has changed since, nothing is written.
    ///
    /// # Errors
    /// If its CRD has no status subresource, or the API server refuses the write.
    pub async fn set_ready(&self, policy: &PolicyObject, ready: &Condition) -> Result<(), StatusWriteError> {
        policy.set_ready(&self.inner.api, &self.inner.locations.path(&ObjectId::from_key(&policy.key))?, ready).await
    }

    /// Stops to follow the objects, and gives the leadership back.
    pub async fn close(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.wait().await;
    }
}

/// Follows the objects of a kind until the store is closed.
async fn follow(inner: Arc<Inner>, kind: Kind, version: String) {
    let mut watcher = Watcher::after(inner.api.clone(), inner.locations.collection(kind), version);
    while let Some(event) = inner.stop.run_until_cancelled(watcher.next()).await {
        inner.mirror.see(kind, event);
    }
}

#[async_trait]
impl Store for KubernetesStore {
    fn snapshot(&self) -> Snapshot {
        self.inner.mirror.feed.snapshot()
    }

    /// Lists all kinds again: nothing cheaper says that no object has changed.
    async fn consistent(&self) -> Result<Snapshot, ReadError> {
        /// An overloaded API server refuses some of so many lists. After this time the read fails.
        const RETRY_LIMIT: Duration = Duration::from_secs(10);
        let api = self.inner.api.retrying(RETRY_LIMIT);
        let lists = KINDS.iter().map(async |kind| {
            let list = api.list::<StoredObject>(&self.inner.locations.collection(*kind)).await;
            list.map(|list| (*kind, list))
        });
        for list in join_all(lists).await {
            let (kind, list) = list.map_err(|error| ReadError::Unavailable(error.to_string()))?;
            self.inner.mirror.catch_up(kind, list);
        }
        Ok(self.snapshot())
    }

    /// Reads the version of the object, and waits until the watch has delivered it.
    async fn consistent_for(&self, key: &Key) -> Result<Snapshot, ReadError> {
        const TIMEOUT: Duration = Duration::from_secs(5);
        let Ok(path) = self.inner.locations.path(&ObjectId::from_key(key)) else { return Ok(self.snapshot()) };
        let read = async {
            let permit = self.inner.single_reads.acquire().await;
            let object = self.inner.api.find::<StoredObject>(&path).await;
            let object = object.map_err(|error| ReadError::Unavailable(error.to_string()))?;
            drop(permit);
            let version = object.filter(|it| it.is_resource(key.kind)).map(|it| it.metadata.resource_version);
            let version: u64 = version.and_then(|version| version.parse().ok()).unwrap_or_default();
            self.inner.mirror.reach(&ReadPosition::from([(key.kind.name.to_owned(), version)])).await;
            Ok(self.snapshot())
        };
        tokio::time::timeout(TIMEOUT, read).await.unwrap_or_else(|_| Err(ReadError::Unavailable("timeout".to_owned())))
    }

    async fn commit(&self, txn: Txn) -> Result<Committed, CommitError> {
        let inner = Arc::clone(&self.inner);
        // In a task of its own: what has begun is brought to an end, even if the caller does not wait for it.
        let written = tokio::spawn(store::in_commit_span(async move {
            let author = txn.author.clone();
            let Inner { api, mirror, locations, leadership, .. } = &*inner;
            let committed = Writer { api, mirror, locations, leadership }.commit(txn).await?;
            if let Some(author) = author {
                tracing::info!(%author, revision = committed.revision.0, "committed");
            }
            Ok(committed)
        }));
        written.await.unwrap_or_else(|error| Err(CommitError::Stopped(error.to_string())))
    }

    fn watch(&self, from: Option<Revision>, filter: KindFilter) -> Watch {
        self.inner.mirror.feed.watch(from, filter)
    }

    fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    fn atomicity(&self) -> Atomicity {
        Atomicity::Resource
    }

    fn namespace_of_copies(&self) -> Option<&str> {
        Some(&self.inner.locations.system_namespace)
    }

    fn epoch(&self) -> Option<&str> {
        Some(&self.inner.epoch)
    }

    fn position(&self) -> Option<ReadPosition> {
        Some(self.inner.mirror.position())
    }

    async fn reach(&self, position: &ReadPosition) {
        self.inner.mirror.reach(position).await;
    }

    fn ignored(&self) -> Vec<model::Fault> {
        self.inner.mirror.ignored()
    }
}
