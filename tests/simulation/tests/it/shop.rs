//! The mesh of most scenarios, in which `web` calls `shop`, and what an operator does with it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api_types::{ApplyReport, MeshRotationReport, MeshRotationStart};
use model::kinds::mesh_rollout::RolloutStatus;
use serde::Deserialize;
use serde_json::json;
use simulation::{CallRecord, SimulatedCall, SimulatedProxy, SimulatedWorkload, Simulation};
use test_support::poll;
use tokio_util::task::AbortOnDropHandle;

pub(crate) const WEB: SimulatedWorkload = SimulatedWorkload { name: "web", protocol: "http", calls: &["shop"] };
pub(crate) const SHOP: SimulatedWorkload = SimulatedWorkload { name: "shop", protocol: "http", calls: &[] };

/// A request that takes 300 ms.
pub(crate) const ORDER: SimulatedCall =
    SimulatedCall { latency: Duration::from_millis(300), ..SimulatedCall::to("shop") };

const ROTATION: &str = "/meshes/default/_ca-rotation";

/// Three instances of each workload. Each `web` makes two calls a second.
pub(crate) struct Shop {
    pub(crate) callers: Vec<SimulatedProxy>,
    pub(crate) servers: Vec<SimulatedProxy>,
    _load: Vec<AbortOnDropHandle<()>>,
}

impl Shop {
    pub(crate) async fn start(simulation: &Simulation) -> Result<Self> {
        let mut callers = Vec::new();
        let mut servers = Vec::new();
        for number in 0..3 {
            servers.push(simulation.start_proxy(&format!("shop-{number}"), SHOP).await?);
        }
        for number in 0..3 {
            callers.push(simulation.start_proxy(&format!("web-{number}"), WEB).await?);
        }
        let load = callers.iter().map(|caller| caller.repeat_call(ORDER, 2)).collect();
        Ok(Self { callers, servers, _load: load })
    }

    pub(crate) fn list_proxies(&self) -> impl Iterator<Item = &SimulatedProxy> {
        self.callers.iter().chain(&self.servers)
    }
}

/// Takes the calls since the last time, of which there must be some, and no failed one.
pub(crate) fn take_successful_calls(simulation: &Simulation) -> Result<Vec<CallRecord>> {
    let calls = simulation.take_calls();
    let failed = Vec::from_iter(calls.iter().filter(|call| call.outcome.is_err()));
    ensure!(!calls.is_empty(), "no call was made");
    ensure!(failed.is_empty(), "{} of {} calls failed, the first: {:?}", failed.len(), calls.len(), failed[0]);
    Ok(calls)
}

/// Rolls out a request timeout to one proxy, to two, and to all, and returns how that ended.
pub(crate) async fn roll_out_timeout(simulation: &Simulation, timeout: &str, pause: &str) -> Result<RolloutStatus> {
    #[derive(Debug, Deserialize)]
    struct Rollout {
        #[serde(default)]
        status: RolloutStatus,
    }
    let to_shop = json!({"targetRef": {"kind": "MeshService", "labels": {"kuma.io/display-name": "shop"}}, "default": {"http": {"requestTimeout": timeout}}});
    let policy = json!({"type": "MeshTimeout", "mesh": "default", "name": "orders", "spec": {"to": [to_shop]}});
    let stages = json!([{"proxies": 1}, {"proxies": 2}, {"proxies": "all"}]);
    let request = json!({"apply": [policy], "rollout": {"stages": stages, "pause": pause}});
    let report: ApplyReport = simulation.api.post("/apply", &request).await?;
    let path = format!("/meshes/default/meshrollouts/{}", report.rollout.context("no rollout")?.name);
    let read = async || Ok(simulation.api.get::<Rollout>(&path).await?.status);
    poll("the rollout ends", Duration::from_hours(1), read, |status| status.phase.has_ended()).await
}

pub(crate) async fn start_rotation(simulation: &Simulation) -> Result<()> {
    let start: MeshRotationStart = simulation.api.post(ROTATION, &json!({})).await?;
    ensure!(start.started, "{start:?}");
    Ok(())
}

pub(crate) async fn is_rotated(simulation: &Simulation) -> Result<bool> {
    let report: MeshRotationReport = simulation.api.get(ROTATION).await?;
    Ok(report.still_trusted_by.is_empty() && report.zones.values().all(|zone| zone.stage.is_none() && !zone.outdated))
}

pub(crate) async fn wait_for_rotation(simulation: &Simulation) -> Result<()> {
    let read = async || is_rotated(simulation).await;
    poll("the CA is replaced", Duration::from_mins(10), read, |is_rotated| *is_rotated).await.map(drop)
}
