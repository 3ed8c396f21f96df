//! The election of the leader: who holds the Lease leads, until he does not renew it in time.

use std::time::Duration;

use kubernetes_client::{ApiError, Collection, KubernetesApi, WatchEvent, Watched, Watcher};
use model::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::Leadership;
use tokio::sync::watch;
use tokio::time::Instant;

/// The name of the Lease. Control planes of Kuma use the same, so that only one of them leads while one replaces the
/// other.
const NAME: &str = "cp-leader-lease";
/// The pause after a renewal that failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How the leader is elected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionSettings {
    /// Who this process is. After a restart the same name leads on at once, so it must belong to one process at a time.
    pub identity: String,
    /// How long the others wait after the last renewal before one of them takes over.
    pub lease_duration: Duration,
    /// How long after its last renewal a leader stops to lead. Must be shorter, or two may lead at the same time.
    pub renew_deadline: Duration,
}

/// Runs `task` whenever this process leads, until it does no more or `task` ends. Returns when the store is closed.
pub async fn while_leading<F: Future<Output = ()>>(
    mut leadership: watch::Receiver<Leadership>,
    task: impl Fn(Leadership) -> F,
) {
    while let Ok(now) = leadership.wait_for(|now| now.leads).await.map(|now| *now) {
        let mut changes = leadership.clone();
        tokio::select! {
            () = task(now) => {}
            _ = changes.wait_for(|later| *later != now) => {}
        }
        // The task may have ended by itself: it starts anew in the next term only.
        if leadership.wait_for(|later| *later != now).await.is_err() {
            return;
        }
    }
}

/// The Lease as it is stored.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Lease {
    metadata: LeaseMetadata,
    spec: LeaseSpec,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LeaseMetadata {
    resource_version: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct LeaseSpec {
    /// Empty when it was given back.
    holder_identity: Option<String>,
    lease_duration_seconds: Option<u64>,
    acquire_time: Option<String>,
    renew_time: Option<String>,
    lease_transitions: Option<u64>,
}

impl Watched for Lease {
    fn resource_version(&self) -> &str {
        &self.metadata.resource_version
    }
}

impl Lease {
    fn term(&self) -> u64 {
        self.spec.lease_transitions.unwrap_or_default() + 1
    }

    fn is_free_for(&self, identity: &str) -> bool {
        self.spec.holder_identity.as_deref().is_none_or(|holder| holder.is_empty() || holder == identity)
    }
}

/// A process that wants to lead.
pub(crate) struct Candidate {
    api: KubernetesApi,
    directory: String,
    settings: ElectionSettings,
    leadership: watch::Sender<Leadership>,
}

impl Candidate {
    pub(crate) fn new(api: KubernetesApi, namespace: &str, settings: ElectionSettings) -> Self {
        let directory = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
        Self { api, directory, settings, leadership: watch::Sender::new(Leadership { term: 1, leads: false }) }
    }

    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    /// Takes the Lease now if nobody has it; returns it then.
    async fn take_if_free(&self) -> Result<Option<Lease>, ApiError> {
        let found: Option<Lease> = self.api.find(&self.path()).await?;
        if let Some(lease) = found.as_ref().filter(|lease| !lease.is_free_for(&self.settings.identity)) {
            self.note_other(lease);
            return Ok(None);
        }
        self.take(found.as_ref()).await.map(Some)
    }

    /// Leads whenever possible, until `stop`; then the Lease is given back, so that another one leads at once. `decided` is
    /// told when it is known for the first time whether this process leads.
    pub(crate) async fn run(
        self,
        decided: tokio::sync::oneshot::Sender<()>,
        stop: tokio_util::sync::CancellationToken,
    ) {
        let mut held = self.take_if_free().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "could not read or renew the Lease, will retry");
            None
        });
        if let Some(lease) = &held {
            self.announce(lease.term(), true);
        }
        // Nobody may wait any more.
        decided.send(()).ok();
        let forever = async {
            loop {
                if let Some(lease) = &mut held {
                    self.lead(lease).await;
                }
                held = None;
                held = Some(self.wait_until_taken().await);
            }
        };
        stop.run_until_cancelled(forever).await;
        if let Some(lease) = held {
            self.lose("it stops");
            self.give_back(&lease).await;
        }
    }

    /// Leads until the Lease is lost.
    async fn lead(&self, lease: &mut Lease) {
        self.announce(lease.term(), true);
        let mut renewed = Instant::now();
        // Half of the time is left for other attempts.
        let interval = self.settings.renew_deadline / 2;
        loop {
            tokio::time::sleep_until(renewed + interval).await;
            loop {
                let began = Instant::now();
                let renewal = self.write(lease, self.spec(lease, lease.term() - 1));
                match tokio::time::timeout_at(renewed + self.settings.renew_deadline, renewal).await {
                    Ok(Ok(next)) => {
                        (*lease, renewed) = (next, began);
                        break;
                    }
                    Ok(Err(error))
                        if error.status().is_some_and(|status| status.is_conflict() || status.is_not_found()) =>
                    {
                        return self.lose("another one took it");
                    }
                    Ok(Err(error)) => {
                        tracing::debug!(%error, "could not renew the Lease, will retry");
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                    Err(_) => return self.lose("it could not be renewed in time"),
                }
            }
        }
    }

    /// Waits until the holder gives the Lease back or does not renew it, and takes it.
    async fn wait_until_taken(&self) -> Lease {
        let collection = Collection::new(&self.directory).with_field("metadata.name", NAME);
        let mut watcher = Watcher::<Lease>::new(self.api.clone(), collection);
        let mut current: Option<Lease> = None;
        let mut seen = Instant::now();
        loop {
            let duration = self.settings.lease_duration;
            match tokio::time::timeout_at(seen + duration, watcher.next()).await {
                Ok(event) => {
                    current = match event {
                        WatchEvent::Relisted(list) => list.items.into_iter().next(),
                        WatchEvent::Applied(lease) => Some(lease),
                        WatchEvent::Deleted(_) => None,
                    };
                    seen = Instant::now();
                    if let Some(lease) = current.as_ref().filter(|lease| !lease.is_free_for(&self.settings.identity)) {
                        self.note_other(lease);
                        continue;
                    }
                }
                // Its holder is gone, or has no connection. Without one here it cannot be taken either.
                Err(_) => seen = Instant::now(),
            }
            match self.take(current.as_ref()).await {
                Ok(lease) => return lease,
                Err(error) => tracing::debug!(%error, "could not take the Lease"),
            }
        }
    }

    async fn take(&self, found: Option<&Lease>) -> Result<Lease, ApiError> {
        let Some(lease) = found else {
            let object = json!({
                "apiVersion": "coordination.k8s.io/v1",
                "kind": "Lease",
                "metadata": {"name": NAME},
                "spec": self.spec(&Lease::default(), 0),
            });
            return self.api.create(&self.directory, &object).await;
        };
        let mut spec = self.spec(lease, lease.term());
        spec["acquireTime"] = now().into();
        self.write(lease, spec).await
    }

    async fn write(&self, lease: &Lease, spec: Value) -> Result<Lease, ApiError> {
        // Fails when somebody else has written it since.
        let metadata = json!({"name": NAME, "resourceVersion": lease.metadata.resource_version});
        let object =
            json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec});
        self.api.replace(&self.path(), &object).await
    }

    async fn give_back(&self, lease: &Lease) {
        let changes = json!({
            "metadata": {"resourceVersion": lease.metadata.resource_version},
            "spec": {"holderIdentity": "", "leaseDurationSeconds": 1, "renewTime": now()},
        });
        let written = self.api.merge::<Value>(&self.path(), &changes).await;
        if let Err(error) = written {
            tracing::debug!(%error, "could not give the Lease back: the next leader waits until it expires");
        }
    }

    fn spec(&self, lease: &Lease, transitions: u64) -> Value {
        let acquired = lease.spec.acquire_time.clone().unwrap_or_else(now);
        json!({
            "holderIdentity": self.settings.identity,
            "leaseDurationSeconds": self.settings.lease_duration.as_secs(),
            "acquireTime": acquired,
            "renewTime": now(),
            "leaseTransitions": transitions,
        })
    }

    fn path(&self) -> String {
        format!("{}/{NAME}", self.directory)
    }

    fn announce(&self, term: u64, leads: bool) {
        let is_news = self.leadership.send_if_modified(|known| {
            let next = Leadership { term, leads };
            std::mem::replace(known, next) != next
        });
        if is_news && leads {
            tracing::info!(term, "this control plane is the leader");
        }
    }

    fn note_other(&self, lease: &Lease) {
        self.announce(lease.term(), false);
    }

    /// The term ends with the leadership, so that nothing that began in it is written any more.
    fn lose(&self, why: &str) {
        let term = self.leadership.borrow().term;
        tracing::info!(term, why, "this control plane is not the leader any more");
        self.announce(term + 1, false);
    }
}

/// The time as Leases have it: with microseconds.
fn now() -> String {
    Timestamp::now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}
