//! The election of the leader: the holder of the Lease leads until it fails to renew it in time.

use std::time::Duration;

use kubernetes_client::{ApiError, Collection, KubernetesApi, WatchEvent, Watched, Watcher};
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
/// How long a process that stops tries to release the Lease. After that, the next leader waits until it expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest duration of a Lease that is obeyed.
const DURATION_MAX_S: u64 = 24 * 3600;

/// How the leader is elected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectionSettings {
    /// The name of this process. After a restart the same name leads again at once, so only one process may use it at a time.
    pub identity: String,
    /// How long the others wait after the last renewal before one of them takes over.
    pub lease_duration: Duration,
    /// How long after its last renewal a leader stops to lead. Must be shorter, or two may lead at the same time.
    pub renew_deadline: Duration,
}

/// The Lease as it is stored.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Lease {
    metadata: LeaseMetadata,
    spec: LeaseSpec,
    /// When this process sent the request that wrote it. The others may have seen it from then on.
    #[serde(skip)]
    sent: Option<Instant>,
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

/// When this process last saw a leader renew the Lease. This also shows an API server whose watches are open but silent.
#[derive(Clone)]
pub(crate) struct Renewals {
    last: watch::Sender<Instant>,
    /// The replacement of a leader that has crashed takes less.
    gap_max: Duration,
}

impl Renewals {
    pub(crate) fn overdue(&self) -> Option<String> {
        let gap = self.last.borrow().elapsed();
        (gap > self.gap_max).then(|| format!("has seen no leader renew the Lease {NAME} for {} s", gap.as_secs()))
    }
}

/// A process that wants to lead.
pub(crate) struct Candidate {
    api: KubernetesApi,
    directory: String,
    settings: ElectionSettings,
    leadership: watch::Sender<Leadership>,
    pub(crate) renewals: Renewals,
}

impl Candidate {
    pub(crate) fn new(api: KubernetesApi, namespace: &str, settings: ElectionSettings) -> Self {
        let directory = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
        let gap_max = settings.lease_duration + settings.renew_deadline;
        let renewals = Renewals { last: watch::Sender::new(Instant::now()), gap_max };
        Self {
            api,
            directory,
            settings,
            renewals,
            leadership: watch::Sender::new(Leadership { term: 1, leads: false }),
        }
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
            self.announce(lease.term(), Instant::now() < self.deadline(lease));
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
            tokio::time::timeout(RELEASE_TIMEOUT, self.give_back(&lease)).await.ok();
        }
    }

    /// When this process must stop leading, unless it renews the Lease.
    fn deadline(&self, lease: &Lease) -> Instant {
        lease.sent.map_or_else(Instant::now, |sent| sent + self.settings.renew_deadline)
    }

    /// Leads until the Lease is lost.
    async fn lead(&self, lease: &mut Lease) {
        self.announce(lease.term(), Instant::now() < self.deadline(lease));
        loop {
            // Most of the time is left for retries.
            let deadline = self.deadline(lease);
            tokio::time::sleep_until(deadline - self.settings.renew_deadline * 3 / 4).await;
            match tokio::time::timeout_at(deadline, self.renew(lease.clone())).await {
                Ok(Some(renewed)) => *lease = renewed,
                Ok(None) => return self.lose("another one took it"),
                Err(_) => return self.lose("it could not be renewed in time"),
            }
            self.renewals.last.send_replace(Instant::now());
        }
    }

    /// Tries until the Lease is renewed; `None` if it belongs to another process.
    async fn renew(&self, mut lease: Lease) -> Option<Lease> {
        loop {
            let error = match self.write(&lease, self.spec(&lease, lease.term() - 1)).await {
                Ok(renewed) => return Some(renewed),
                Err(error) => error,
            };
            // The conflict may be with an earlier attempt whose answer was lost.
            if error.status().is_some_and(|status| status.is_conflict() || status.is_not_found())
                && let Ok(stored) = self.api.find::<Lease>(&self.path()).await
            {
                lease = stored.filter(|it| it.term() == lease.term() && it.is_free_for(&self.settings.identity))?;
                continue;
            }
            tracing::debug!(%error, "could not renew the Lease, will retry");
            tokio::time::sleep(error.retry_after().unwrap_or(RETRY_PAUSE)).await;
        }
    }

    /// Waits until the holder gives the Lease back or does not renew it, and takes it.
    async fn wait_until_taken(&self) -> Lease {
        let collection = Collection::new(&self.directory).with_field("metadata.name", NAME);
        let mut watcher = Watcher::<Lease>::new(self.api.clone(), collection);
        let mut current = None::<Lease>;
        let duration = self.settings.lease_duration;
        let mut due = Instant::now();
        // The first event is the list. Nothing can be taken before it.
        let mut event = Some(watcher.next().await);
        loop {
            if let Some(event) = event {
                let former = current;
                current = match event {
                    WatchEvent::Relisted(list) => list.items.into_iter().next(),
                    WatchEvent::Applied(lease) => Some(lease),
                    WatchEvent::Deleted(_) => None,
                };
                match current.as_ref().filter(|lease| !lease.is_free_for(&self.settings.identity)) {
                    Some(lease) if former.as_ref().is_some_and(|former| former.spec == lease.spec) => {}
                    Some(lease) => {
                        if former.is_some_and(|former| former.term() == lease.term()) {
                            self.renewals.last.send_replace(Instant::now());
                        }
                        self.note_other(lease);
                        // The holder may have other settings, and leads for as long as it has written.
                        let own = lease
                            .spec
                            .lease_duration_seconds
                            .map(|seconds| Duration::from_secs(seconds.min(DURATION_MAX_S)));
                        due = Instant::now() + own.unwrap_or(duration);
                    }
                    None => due = Instant::now(),
                }
            }
            if Instant::now() >= due {
                let error = match self.take(current.as_ref()).await {
                    Ok(lease) => return lease,
                    Err(error) => error,
                };
                tracing::debug!(%error, "could not take the Lease");
                let pause = if error.is_transient() { error.retry_after().unwrap_or(RETRY_PAUSE) } else { duration };
                due = Instant::now() + pause;
            }
            event = tokio::time::timeout_at(due, watcher.next()).await.ok();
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
            let sent = Some(Instant::now());
            return Ok(Lease { sent, ..self.api.create(&self.directory, &object).await? });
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
        let sent = Some(Instant::now());
        Ok(Lease { sent, ..self.api.replace(&self.path(), &object).await? })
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
    clock::now().strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string()
}
