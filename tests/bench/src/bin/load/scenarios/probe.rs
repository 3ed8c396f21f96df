//! Makes small changes during a storm, for proxies that are not part of it.
//!
//! Each replica has one such proxy, in its own process, so that busy workers do not delay it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use envoy_model::Type;
use envoy_types::pb::envoy::config::core::v3::{SocketAddress, socket_address::PortSpecifier};
use prost::Message;
use sandbox::Place;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::fleet::Fleet;
use crate::mesh::{MESH, address, pod_name};
use crate::plan::TIMEOUT;
use crate::proxies::{Behavior, Goal, Launch, Role, Subject};
use crate::target::Target;

const INTERVAL: Duration = Duration::from_millis(200);
/// Beyond all other Pods.
const FIRST_POD: usize = 2_000_000;
const WORKLOAD: &str = "probe";
const CALIBRATION_WRITES: usize = 9;

#[derive(Default)]
pub(super) struct Probe {
    proxies: Vec<ProbeProxy>,
    pub(super) writes: u32,
    pub(super) failed_writes: usize,
    /// Including the repetitions of a write that has failed.
    pub(super) slowest_write: Duration,
    /// From the start of a write to its ACK.
    pub(super) slowest_arrival: Duration,
    /// Services whose instances were all a last resort.
    pub(super) unavailable: BTreeSet<String>,
}

struct ProbeProxy {
    place: Place,
    api: String,
    http: reqwest::Client,
    fleet: Fleet,
}

impl Probe {
    /// Makes sure that each running replica has a proxy, except the one that is about to stop.
    pub(super) async fn connect(&mut self, target: &Target, except: Option<Place>) -> Result<()> {
        self.proxies.retain(|proxy| Some(proxy.place) != except);
        for (place, replica) in target.running().filter(|(place, _)| Some(*place) != except) {
            if self.proxies.iter().all(|proxy| proxy.place != place) {
                let fleet = Fleet::new(target.mesh, 1, vec![replica.dp_port()], Behavior::default()).await?;
                let proxy = ProbeProxy { place, api: replica.api(), http: sandbox::http_client().build()?, fleet };
                proxy.write(15001).await?;
                let token = replica.dataplane_token(MESH, "", WORKLOAD).await?;
                proxy.fleet.start([Launch { pod: proxy.pod(), role: Role::Probe, token }]).await?;
                proxy.fleet.until_configured(proxy.pod()).await?;
                self.proxies.push(proxy);
            }
        }
        Ok(())
    }

    /// The resources that the writes have stored: each a Dataplane, and its record in the history.
    pub(super) fn count_stored(&self) -> f64 {
        2.0 * f64::from(self.writes)
    }

    /// Writes until `storm` ends.
    pub(super) async fn observe(&mut self, storm: impl Future<Output = Result<()>>) -> Result<()> {
        let ended = CancellationToken::new();
        let write = async {
            while !ended.is_cancelled() {
                self.change().await.context("the probe")?;
                ended.run_until_cancelled(sleep(INTERVAL)).await;
            }
            Ok(())
        };
        tokio::try_join!(write, async { storm.await.map(|()| ended.cancel()) }).map(drop)
    }

    /// Also watches the services, for a storm in which all proxies keep running.
    pub(super) async fn observe_services(&mut self, storm: impl Future<Output = Result<()>>) -> Result<()> {
        let proxy = self.proxies.first().context("the probe has no proxy")?;
        let http = proxy.http.clone();
        let api = proxy.api.clone();
        let mut unavailable = BTreeSet::new();
        tokio::select! {
            result = self.observe(storm) => result?,
            Err(error) = watch_services(&http, &api, &mut unavailable) => return Err(error),
        }
        self.unavailable.append(&mut unavailable);
        Ok(())
    }

    /// Estimates the CPU time that the writes so far have cost the replicas, from further writes.
    pub(super) async fn measure_overhead(&mut self, target: &Target) -> Result<Duration> {
        let writes = self.writes;
        let mut costs = [Duration::ZERO; CALIBRATION_WRITES];
        for cost in costs.iter_mut().filter(|_| writes > 0) {
            let before = target.usage()?;
            self.change().await?;
            *cost = target.usage()?.cpu_since(&before);
        }
        // The higher values include background work.
        costs.sort_unstable();
        Ok(costs[CALIBRATION_WRITES / 4] * writes)
    }

    /// Stops the proxies, and deletes their Dataplanes.
    pub(super) async fn disconnect(&mut self, target: &Target) -> Result<()> {
        for name in Vec::from_iter(self.proxies.drain(..).map(|proxy| pod_name(proxy.pod()))) {
            target.api()?.delete(&format!("/meshes/{MESH}/dataplanes/{name}")).await?;
        }
        Ok(())
    }

    /// Moves a listener of the next proxy to another port.
    async fn change(&mut self) -> Result<()> {
        self.writes += 1;
        let proxy = &self.proxies[self.writes as usize % self.proxies.len()];
        let port = 20_000 + self.writes % 40_000;
        let marker = SocketAddress { port_specifier: Some(PortSpecifier::PortValue(port)), ..SocketAddress::default() };
        let goal = Goal::for_pods(Type::Listener, Subject::Any, vec![proxy.pod()]).containing(&marker.encode_to_vec());
        let arrival = proxy.fleet.track(vec![goal]).await?;
        let start = Instant::now();
        self.failed_writes += proxy.write(port).await?;
        self.slowest_write = self.slowest_write.max(start.elapsed());
        let arrived = arrival.await?;
        // A replica with more than its share may have disconnected the proxy.
        if proxy.fleet.take_traffic().await?.failed_streams == 0 {
            self.slowest_arrival = self.slowest_arrival.max(arrived - start);
        }
        Ok(())
    }
}

impl ProbeProxy {
    fn pod(&self) -> usize {
        FIRST_POD + self.place
    }

    /// Writes the Dataplane, and returns the number of failed attempts.
    async fn write(&self, port: u32) -> Result<usize> {
        let name = pod_name(self.pod());
        let start = Instant::now();
        let mut failures = 0;
        let redirect =
            json!({"redirectPortInbound": 15006, "redirectPortOutbound": port, "reachableBackends": {"refs": []}});
        let dataplane = json!({
            "type": "Dataplane", "mesh": MESH, "name": name, "labels": {"kuma.io/workload": WORKLOAD},
            "networking": {"address": address(self.pod()), "transparentProxying": redirect},
        });
        let url = format!("{}/meshes/{MESH}/dataplanes/{name}", self.api);
        loop {
            let error = match self.http.put(&url).json(&dataplane).timeout(TIMEOUT).send().await {
                Ok(response) if response.status().is_success() => return Ok(failures),
                Ok(response) => response.text().await?,
                Err(error) => format!("{:#}", anyhow::Error::from(error)),
            };
            ensure!(start.elapsed() < TIMEOUT, "{error}");
            if failures == 0 {
                eprintln!("a write of the probe has failed: {error}");
            }
            failures += 1;
            sleep(INTERVAL).await;
        }
    }
}

/// Callers in the same zone get the same endpoints when these become a last resort, so only the service shows it.
async fn watch_services(http: &reqwest::Client, api: &str, unavailable: &mut BTreeSet<String>) -> Result<Infallible> {
    loop {
        // A replica ends or refuses the watch while it has no leader.
        if let Ok(mut response) = http.get(format!("{api}/meshes/{MESH}/meshservices?watch=true")).send().await {
            ensure!(!response.status().is_client_error(), "could not watch services: {}", response.text().await?);
            let mut unread = String::new();
            while let Ok(Some(chunk)) = response.chunk().await {
                unread += &String::from_utf8_lossy(&chunk);
                let complete = unread.drain(..unread.rfind('\n').unwrap_or(0));
                for event in complete.as_str().lines().filter_map(|line| line.strip_prefix("data:")) {
                    let service = &serde_json::from_str::<Value>(event)?["resource"];
                    unavailable
                        .extend((service["spec"]["state"] == "Unavailable").then(|| service["name"].to_string()));
                }
            }
        }
        sleep(INTERVAL).await;
    }
}
