//! The state that all proxies report to, and that scenarios wait for.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::Instant;

use anyhow::{Context, Result, bail};
use envoy_model::Type;
use tokio::sync::{Notify, watch};

use super::goal::Goal;
use super::wire::Received;
use crate::mesh::check::Sample;
use crate::plan::TIMEOUT;

/// What all proxies have received since [`Board::take_traffic`].
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) bytes_by_type: [usize; Type::ALL.len()],
    pub(crate) responses: usize,
    pub(crate) last_ack: Option<Instant>,
    /// Streams that ended or could not be opened.
    pub(crate) failed_streams: usize,
    /// Whether each Pod got a response.
    is_affected: Vec<bool>,
}

#[derive(Default)]
pub(crate) struct Board {
    /// Whether proxies report calls.
    pub(crate) is_busy: watch::Sender<bool>,
    goals: RwLock<Vec<Arc<Goal>>>,
    traffic: Mutex<Traffic>,
    /// When each Pod first had all its services.
    configured: Mutex<BTreeMap<usize, Instant>>,
    samples: Mutex<BTreeMap<usize, Sample>>,
    failure: OnceLock<String>,
    changed: Notify,
}

impl Traffic {
    pub(crate) fn affected_proxies(&self) -> usize {
        self.is_affected.iter().filter(|is_affected| **is_affected).count()
    }

    pub(crate) fn kb_per_affected_proxy(&self) -> f64 {
        self.bytes_by_type.iter().sum::<usize>() as f64 / 1000.0 / self.affected_proxies() as f64
    }
}

impl Board {
    /// Tracks a goal from this call on. The future tells when it was reached.
    pub(crate) fn track(&self, goal: Goal) -> impl Future<Output = Result<Instant>> {
        let goal = Arc::new(goal);
        let mut goals = self.goals.write().unwrap_or_else(PoisonError::into_inner);
        goals.retain(|goal| goal.reached_at.get().is_none());
        goals.push(Arc::clone(&goal));
        async move { self.until(|| goal.reached_at.get().copied()).await.with_context(|| goal.to_string()) }
    }

    /// When the proxy of a Pod had all its services, their endpoints and its certificate.
    pub(crate) async fn until_configured(&self, pod: usize) -> Result<Instant> {
        let time = self.until(|| lock(&self.configured).get(&pod).copied()).await;
        time.with_context(|| {
            format!("proxy {pod} lacks services or secrets; {} have all", lock(&self.configured).len())
        })
    }

    pub(crate) fn responses(&self) -> usize {
        lock(&self.traffic).responses
    }

    /// Returns and resets the counters. Fails if a proxy has rejected a response.
    pub(crate) fn take_traffic(&self) -> Result<Traffic> {
        self.check()?;
        Ok(std::mem::take(&mut lock(&self.traffic)))
    }

    /// The resources of the Pods that keep them.
    pub(crate) fn samples(&self) -> MutexGuard<'_, BTreeMap<usize, Sample>> {
        lock(&self.samples)
    }

    /// The goals that a response contributes to, with the number of resources.
    pub(super) fn matches(&self, pod: usize, received: &Received) -> Vec<(Arc<Goal>, usize)> {
        let goals = self.goals.read().unwrap_or_else(PoisonError::into_inner);
        let counts = goals.iter().map(|goal| (goal, goal.matches(pod, received)));
        counts.filter(|(_, count)| *count > 0).map(|(goal, count)| (Arc::clone(goal), count)).collect()
    }

    pub(super) fn record_ack(&self, pod: usize, ty: Type, bytes: usize, matches: &[(Arc<Goal>, usize)]) {
        {
            let mut traffic = lock(&self.traffic);
            traffic.bytes_by_type[ty as usize] += bytes;
            traffic.responses += 1;
            traffic.last_ack = Some(Instant::now());
            if traffic.is_affected.len() <= pod {
                traffic.is_affected.resize(pod + 1, false);
            }
            traffic.is_affected[pod] = true;
        }
        for (goal, count) in matches {
            if goal.acknowledge(pod, *count) {
                self.changed.notify_waiters();
            }
        }
    }

    pub(super) fn record_configured(&self, pod: usize) {
        lock(&self.configured).insert(pod, Instant::now());
        self.changed.notify_waiters();
    }

    pub(super) fn record_failed_stream(&self, pod: usize, error: &anyhow::Error) {
        let mut traffic = lock(&self.traffic);
        if traffic.failed_streams == 0 {
            eprintln!("proxy {pod} reconnects: {error:#}");
        }
        traffic.failed_streams += 1;
    }

    /// Makes the run fail.
    pub(super) fn fail(&self, pod: usize, error: &anyhow::Error) {
        self.failure.get_or_init(|| format!("proxy {pod}: {error:#}"));
        self.changed.notify_waiters();
    }

    fn check(&self) -> Result<()> {
        self.failure.get().map_or(Ok(()), |failure| bail!("{failure}"))
    }

    async fn until(&self, event: impl Fn() -> Option<Instant>) -> Result<Instant> {
        let wait = async {
            loop {
                let changed = self.changed.notified();
                self.check()?;
                match event() {
                    Some(time) => return Ok(time),
                    None => changed.await,
                }
            }
        };
        tokio::time::timeout(TIMEOUT, wait).await.with_context(|| format!("waited for {TIMEOUT:?}"))?
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
