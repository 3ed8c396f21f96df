//! Reads the proxies of one zone, for its own users or for the global control plane. Any replica can reach all of them.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use answers::traffic::{ProxyActivity, ProxySample, RefusedCall, StatsReading, TrafficSelection, ZoneTraffic};
use model::registry::DATAPLANE;
use model::{Key, Resource};
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::control_plane::EnvoyAdmin;
use crate::explain::in_zone::is_online;
use crate::inspect::dataplane_view::mesh_view;
use crate::settings::ApiState;
use crate::zones::zone_answers::NameAtGlobal;

/// With [`READINGS_TIMEOUT`], the longest window ends before the global control plane gives up. A longer one is refused.
pub(super) const WINDOW_SECONDS_MAX: u8 = 10;
/// The time for all readings. After it, a proxy counts as silent.
const READINGS_TIMEOUT: Duration = Duration::from_secs(8);
/// No first reading starts after this time. So a busy control plane completes a smaller sample, instead of half of a large one.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// How many first readings run at once. The others wait.
const STARTS_MAX: usize = 128;

/// What to measure.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TrafficQuestion {
    pub(super) mesh: String,
    pub(super) selection: TrafficSelection,
    pub(super) window_seconds: u8,
}

/// Measures for the time of the window. Poll it on a blocking thread.
pub(super) async fn measure(api: &ApiState, question: &TrafficQuestion) -> ZoneTraffic {
    let state = api.store.snapshot();
    let view = mesh_view(api, &state, &question.mesh);
    let sample =
        ProxySample::new(&view, &question.selection, |key| is_online(&state, key), RandomState::new().hash_one(0));
    let window = Duration::from_secs(question.window_seconds.clamp(1, WINDOW_SECONDS_MAX).into());
    // Tasks take the time of a reading at once, even if the blocking threads are busy. They end with the request.
    let (mut tasks, starts, begun) = (JoinSet::new(), Arc::new(Semaphore::new(STARTS_MAX)), Instant::now());
    for dataplane in sample.proxies() {
        let Some(admin) = api.envoy_admin.clone() else { break };
        let permit = timeout_at(begun + START_TIMEOUT, Arc::clone(&starts).acquire_owned()).await;
        let Some(Ok(permit)) = permit.ok().filter(|_| begun.elapsed() < START_TIMEOUT) else { break };
        tasks.spawn(async move {
            let answer =
                timeout_at(begun + window + READINGS_TIMEOUT, activity(&*admin, &dataplane, window, permit)).await;
            (dataplane.key.name.to_string(), answer.unwrap_or_else(|_| Err("no answer in time".to_owned())))
        });
    }
    let answers: BTreeMap<_, _> = tasks.join_all().await.into_iter().collect();
    sample.measure(&answers)
}

/// The same with the names that Dataplanes have at the global control plane.
pub(crate) async fn for_global(
    api: &ApiState,
    question: &TrafficQuestion,
    name_at_global: &NameAtGlobal,
) -> ZoneTraffic {
    let (state, mut traffic) = (api.store.snapshot(), measure(api, question).await);
    traffic.rename_dataplanes(|name| Some(name_at_global(state.get(&Key::new(DATAPLANE, &question.mesh, name))?)));
    traffic
}

/// See [`RefusedCall::are_allowed`].
pub(crate) fn are_allowed(api: &ApiState, mesh: &str, calls: &[RefusedCall]) -> Vec<Option<bool>> {
    RefusedCall::are_allowed(&mesh_view(api, &api.store.snapshot(), mesh), calls)
}

async fn activity(
    admin: &dyn EnvoyAdmin,
    dataplane: &Arc<Resource>,
    window: Duration,
    start_permit: OwnedSemaphorePermit,
) -> Result<ProxyActivity, String> {
    let (first, start) = read(admin, dataplane, &StatsReading::filter(false)).await?;
    drop(start_permit);
    sleep_until(start + window).await;
    let (second, end) = read(admin, dataplane, &StatsReading::filter(true)).await?;
    second.since(&first, end - start).map_err(|error| error.to_string())
}

async fn read(
    admin: &dyn EnvoyAdmin,
    dataplane: &Arc<Resource>,
    filter: &str,
) -> Result<(StatsReading, Instant), String> {
    let filter: String = form_urlencoded::byte_serialize(filter.as_bytes()).collect();
    let path = format!("/stats?usedonly&histogram_buckets=detailed&filter={filter}");
    let body = admin.sample(dataplane, path).await.map_err(|error| error.to_string())?;
    let time = Instant::now();
    let parsed = tokio::task::spawn_blocking(move || StatsReading::parse(&String::from_utf8_lossy(&body))).await;
    Ok((parsed.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?, time))
}
