//! The state that the proxies of a worker report to, and that scenarios wait for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use envoy_model::Type;
use tokio::sync::{Notify, watch};

use super::goal::TrackedGoal;
use super::messages::{Progress, Traffic};
use super::wire::Received;
use crate::mesh::check::Sample;
use crate::plan::TIMEOUT;

#[derive(Default)]
pub(super) struct Board {
    /// Whether proxies report calls.
    pub(super) is_busy: watch::Sender<bool>,
    goals: RwLock<Vec<Arc<TrackedGoal>>>,
    progress: Mutex<Progress>,
    traffic: Mutex<Traffic>,
    /// The Pods that `traffic` went to.
    affected: Mutex<BTreeSet<usize>>,
    /// When each Pod first had all its services.
    configured: Mutex<BTreeMap<usize, SystemTime>>,
    samples: Mutex<BTreeMap<usize, Sample>>,
    failure: OnceLock<String>,
    changed: Notify,
}

impl Board {
    /// Tracks a goal from this call on. The future tells when it was reached.
    pub(super) fn track(&self, goal: TrackedGoal) -> impl Future<Output = Result<SystemTime>> {
        let goal = Arc::new(goal);
        let mut goals = self.goals.write().unwrap_or_else(PoisonError::into_inner);
        goals.retain(|goal| goal.reached_at.get().is_none());
        goals.push(Arc::clone(&goal));
        async move { self.until(|| goal.reached_at.get().copied()).await.with_context(|| goal.to_string()) }
    }

    /// When the proxy of a Pod had all its services, their endpoints and its certificate.
    pub(super) async fn until_configured(&self, pod: usize) -> Result<SystemTime> {
        let time = self.until(|| lock(&self.configured).get(&pod).copied()).await;
        time.with_context(|| {
            format!("proxy {pod} lacks services or secrets; {} have all", lock(&self.configured).len())
        })
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, Progress> {
        lock(&self.progress)
    }

    /// Returns and resets the counters.
    pub(super) fn take_traffic(&self) -> Traffic {
        let affected_proxies = std::mem::take(&mut *lock(&self.affected)).len();
        Traffic { affected_proxies, ..std::mem::take(&mut lock(&self.traffic)) }
    }

    /// The resources of the Pods that keep them.
    pub(super) fn samples(&self) -> MutexGuard<'_, BTreeMap<usize, Sample>> {
        lock(&self.samples)
    }

    /// The goals that a response contributes to, with the number of resources.
    pub(super) fn matches(&self, pod: usize, received: &Received) -> Vec<(Arc<TrackedGoal>, usize)> {
        let goals = self.goals.read().unwrap_or_else(PoisonError::into_inner);
        let counts = goals.iter().map(|goal| (goal, goal.matches(pod, received)));
        counts.filter(|(_, count)| *count > 0).map(|(goal, count)| (Arc::clone(goal), count)).collect()
    }

    pub(super) fn record_ack(&self, pod: usize, ty: Type, bytes: usize, matches: &[(Arc<TrackedGoal>, usize)]) {
        {
            let mut traffic = lock(&self.traffic);
            traffic.bytes_by_type[ty as usize] += bytes;
            traffic.responses += 1;
            traffic.last_ack = Some(SystemTime::from(clock::now()));
        }
        self.progress().responses += 1;
        lock(&self.affected).insert(pod);
        for (goal, count) in matches {
            if goal.acknowledge(pod, *count) {
                self.changed.notify_waiters();
            }
        }
    }

    pub(super) fn record_configured(&self, pod: usize) {
        lock(&self.configured).insert(pod, SystemTime::from(clock::now()));
        lock(&self.traffic).last_configured = Some(SystemTime::from(clock::now()));
        self.progress().configured += 1;
        self.changed.notify_waiters();
    }

    pub(super) fn record_failed_stream(&self, pod: usize, error: &anyhow::Error) {
        let mut traffic = lock(&self.traffic);
        if traffic.failed_streams == 0 {
            eprintln!("proxy {pod} reconnects: {error:#}");
        }
        traffic.failed_streams += 1;
    }

    pub(super) fn record_removal(&self) {
        lock(&self.traffic).removals += 1;
    }

    /// Makes the run fail.
    pub(super) fn fail(&self, pod: usize, error: &anyhow::Error) {
        self.failure.get_or_init(|| format!("proxy {pod}: {error:#}"));
        self.changed.notify_waiters();
    }

    pub(super) fn check(&self) -> Result<()> {
        self.failure.get().map_or(Ok(()), |failure| bail!("{failure}"))
    }

    async fn until(&self, event: impl Fn() -> Option<SystemTime>) -> Result<SystemTime> {
        loop {
            let changed = self.changed.notified();
            let responses = self.progress().responses;
            self.check()?;
            if let Some(time) = event() {
                return Ok(time);
            }
            let has_changed = tokio::time::timeout(TIMEOUT, changed).await.is_ok();
            ensure!(has_changed || self.progress().responses > responses, "no response for {TIMEOUT:?}");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
