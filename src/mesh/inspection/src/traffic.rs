//! Reads the statistics of a sample of proxies; any replica can reach all of its zone. A global control plane asks all zones to
//! measure, and then asks the zones of servers about refused calls.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use answers::traffic::{
    ProxyActivity, ProxySample, RefusedCall, StatsError, StatsReading, TrafficSelection, ZoneTraffic,
};
use futures::future::join_all;
use model::labels::ZONE;
use model::registry::DATAPLANE;
use model::{Key, Resource};
use serde::{Deserialize, Serialize};
use status::{Gathered, Question};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::envoy_admin::client::{EnvoyAdmin, EnvoyAdminError};
use crate::inspector::Inspector;

/// With [`READINGS_TIMEOUT`], the longest window ends before the global control plane gives up. A longer one is refused.
pub const WINDOW_SECONDS_MAX: u8 = 10;
/// The time for all readings. After it, a proxy counts as unreachable.
const READINGS_TIMEOUT: Duration = Duration::from_secs(8);
/// No first reading starts after this time. So a busy control plane completes a smaller sample, instead of half of a large one.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// How many first readings run at once. The others wait.
const STARTS_MAX: usize = 128;

/// Asks a zone to measure its proxies.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficQuestion {
    pub mesh: String,
    pub selection: TrafficSelection,
    pub window_seconds: u8,
}

impl Question for TrafficQuestion {
    type Answer = ZoneTraffic;
    const NAME: &'static str = "traffic";
    const TIMEOUT: Duration = Duration::from_secs(20);
}

/// Asks a zone whether its permissions allow these calls; see [`RefusedCall::are_allowed`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RefusedCallsQuestion {
    pub(crate) mesh: String,
    pub(crate) calls: Vec<RefusedCall>,
}

impl Question for RefusedCallsQuestion {
    type Answer = Vec<Option<bool>>;
    const NAME: &'static str = "refusedCalls";
    const TIMEOUT: Duration = Duration::from_secs(20);
}

/// Why a proxy is missing from a sample.
#[derive(Debug, thiserror::Error)]
enum ReadingError {
    #[error("no answer in time")]
    Timeout,
    #[error(transparent)]
    Admin(#[from] EnvoyAdminError),
    #[error(transparent)]
    Stats(#[from] StatsError),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

impl Inspector {
    /// Measures this zone, or all zones of a global control plane. It takes the time of the window.
    pub async fn measure_traffic(&self, question: &TrafficQuestion) -> Gathered<ZoneTraffic> {
        let Some(zone) = self.status.site.zone() else { return self.measure_zones(question).await };
        Gathered {
            answers: [(zone.to_owned(), self.measure_and_decide(question).await)].into(),
            unreachable: Vec::new(),
        }
    }

    async fn measure_and_decide(&self, question: &TrafficQuestion) -> ZoneTraffic {
        let mut traffic = self.measure(question).await;
        let calls: Vec<_> = traffic.refused().collect();
        let decisions: BTreeMap<_, _> = calls.iter().zip(self.are_allowed(&question.mesh, &calls)).collect();
        traffic.decide(|call| *decisions.get(call)?);
        traffic
    }

    async fn measure_zones(&self, question: &TrafficQuestion) -> Gathered<ZoneTraffic> {
        let state = self.status.store.snapshot();
        let Gathered { answers: mut measured, unreachable } =
            self.status.ask_zones(self.status.zone_names(&state), question).await;
        for (zone, traffic) in &mut measured {
            // A zone cannot name the proxies of another.
            traffic.rename_dataplanes(|name| {
                let dataplane = state.get(&Key::new(DATAPLANE, &question.mesh, name))?;
                (dataplane.label(ZONE) == Some(zone.as_str())).then(|| name.to_owned())
            });
        }
        let decisions =
            join_all(measured.keys().map(|zone| self.ask_for_decisions(&question.mesh, zone, &measured))).await;
        let decisions: BTreeMap<_, _> = measured.keys().cloned().zip(decisions).collect();
        for (from, traffic) in &mut measured {
            traffic.decide(|call| {
                // Calls stay in their zone if it has an instance.
                let own = decisions.get(from).and_then(|it| it.get(call));
                let others = decisions.iter().filter(|(zone, _)| call.can_reach(from, zone));
                own.or_else(|| others.filter_map(|(_, it)| it.get(call)).min()).copied()
            });
        }
        Gathered { answers: measured, unreachable }
    }

    /// Whether a zone allows the refused calls that it may have served. If it does not answer, their denials stay unknown.
    async fn ask_for_decisions(
        &self,
        mesh: &str,
        zone: &str,
        measured: &BTreeMap<String, ZoneTraffic>,
    ) -> BTreeMap<RefusedCall, bool> {
        let mut calls = BTreeSet::new();
        for (from, traffic) in measured {
            calls.extend(traffic.refused().filter(|call| call.can_reach(from, zone)));
        }
        if calls.is_empty() {
            return BTreeMap::new();
        }
        let question = RefusedCallsQuestion { mesh: mesh.to_owned(), calls: calls.iter().cloned().collect() };
        let answers = self.status.ask_zone(zone, &question).await.unwrap_or_default();
        calls.into_iter().zip(answers).filter_map(|(call, is_allowed)| Some((call, is_allowed?))).collect()
    }

    /// Measures for the time of the window.
    async fn measure(&self, question: &TrafficQuestion) -> ZoneTraffic {
        let state = self.status.store.snapshot();
        let view = self.mesh_view(&state, &question.mesh);
        let sample = ProxySample::new(
            &view,
            &question.selection,
            |key| state.is_proxy_online(key),
            RandomState::new().hash_one(0),
        );
        let window = Duration::from_secs(question.window_seconds.clamp(1, WINDOW_SECONDS_MAX).into());
        // Tasks take the time of a reading at once, even if the blocking threads are busy. They end with the request.
        let (mut tasks, starts, begun) = (JoinSet::new(), Arc::new(Semaphore::new(STARTS_MAX)), Instant::now());
        for dataplane in sample.proxies() {
            let Some(admin) = self.envoy_admin.clone() else { break };
            let permit = timeout_at(begun + START_TIMEOUT, Arc::clone(&starts).acquire_owned()).await;
            let Some(Ok(permit)) = permit.ok().filter(|_| begun.elapsed() < START_TIMEOUT) else { break };
            tasks.spawn(async move {
                let answer =
                    timeout_at(begun + window + READINGS_TIMEOUT, read_activity(&*admin, &dataplane, window, permit))
                        .await;
                (dataplane.key.name.to_string(), answer.unwrap_or(Err(ReadingError::Timeout)))
            });
        }
        let answers: BTreeMap<_, _> = tasks.join_all().await.into_iter().collect();
        sample.measure(&answers)
    }

    /// The same with the names that Dataplanes have at the global control plane.
    pub(crate) async fn measure_for_global(&self, question: &TrafficQuestion) -> ZoneTraffic {
        let (state, mut traffic) = (self.status.store.snapshot(), self.measure(question).await);
        traffic.rename_dataplanes(|name| {
            Some(self.status.name_at_global(state.get(&Key::new(DATAPLANE, &question.mesh, name))?))
        });
        traffic
    }

    /// See [`RefusedCall::are_allowed`].
    pub(crate) fn are_allowed(&self, mesh: &str, calls: &[RefusedCall]) -> Vec<Option<bool>> {
        RefusedCall::are_allowed(&self.mesh_view(&self.status.store.snapshot(), mesh), calls)
    }
}

async fn read_activity(
    admin: &dyn EnvoyAdmin,
    dataplane: &Arc<Resource>,
    window: Duration,
    start_permit: OwnedSemaphorePermit,
) -> Result<ProxyActivity, ReadingError> {
    let (first, start) = read(admin, dataplane, &StatsReading::filter(false)).await?;
    drop(start_permit);
    sleep_until(start + window).await;
    let (second, end) = read(admin, dataplane, &StatsReading::filter(true)).await?;
    Ok(second.since(&first, end - start)?)
}

async fn read(
    admin: &dyn EnvoyAdmin,
    dataplane: &Arc<Resource>,
    filter: &str,
) -> Result<(StatsReading, Instant), ReadingError> {
    let filter: String = form_urlencoded::byte_serialize(filter.as_bytes()).collect();
    let path = format!("/stats?usedonly&histogram_buckets=detailed&filter={filter}");
    let body = admin.sample(dataplane, path).await?;
    let time = Instant::now();
    let parsed = tokio::task::spawn_blocking(move || StatsReading::parse(&String::from_utf8_lossy(&body))).await;
    Ok((parsed??, time))
}
