//! The control plane, its proxies, and the calls between them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actors::{ControlPlane, ProxyId};
use anyhow::{Context, Result};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use test_support::{WAIT_TIMEOUT, poll};
use tokio::task::spawn_local;
use tokio::time::{Instant, interval, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::api_client::ApiClient;
use crate::call::{FIRST_OUTBOUND_PORT, SimulatedCall, SimulatedCallError, make_call};
use crate::call_log::CallLog;
use crate::link::Link;
use crate::sidecar::Sidecar;
use crate::stream::Agent;

/// The delays of the slowest links.
const DELAY_MAX: Duration = Duration::from_millis(200);
/// The default of `kuma-dp`.
const DRAIN_TIME: Duration = Duration::from_secs(30);
/// Machines have loopback addresses, so that nothing leaves this one if the control plane connects to a proxy.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 1);

/// What runs beside a proxy.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedWorkload {
    /// The name of the workload and of its service.
    pub name: &'static str,
    /// The protocol of its port.
    pub protocol: &'static str,
    /// The services that it calls.
    pub calls: &'static [&'static str],
}

/// A call that has been made.
#[derive(Clone, Debug)]
pub struct CallRecord {
    pub time: Instant,
    pub caller: Arc<str>,
    /// The name of the proxy that served it.
    pub outcome: Result<Arc<str>, SimulatedCallError>,
}

/// A standalone zone with the mesh `default`.
pub struct Simulation {
    pub api: ApiClient,
    /// The seed of this run, for the random choices of a scenario.
    pub seed: u64,
    control_plane: ControlPlane,
    started_proxies: Cell<u32>,
    network: Rc<Network>,
}

/// What the tasks of a simulation share.
struct Network {
    machines: RefCell<BTreeMap<IpAddr, Rc<Agent>>>,
    random: RefCell<StdRng>,
    calls: RefCell<Vec<CallRecord>>,
    /// Why the streams of proxies have ended unexpectedly.
    errors: RefCell<Vec<anyhow::Error>>,
}

/// A running proxy. Dropping it is a crash.
pub struct SimulatedProxy {
    agent: Rc<Agent>,
    network: Rc<Network>,
    stream: AbortOnDropHandle<()>,
}

impl Simulation {
    pub(crate) async fn start(seed: u64) -> Result<Self> {
        let kuma_cp::InProcessControlPlane { api, proxies } = Box::pin(kuma_cp::start_in_process()).await?;
        let api = ApiClient(api);
        test_support::until("the mesh exists", async || api.get::<Value>("/meshes/default").await, |_| true).await?;
        let network = Network {
            machines: RefCell::default(),
            random: RefCell::new(StdRng::seed_from_u64(seed)),
            calls: RefCell::default(),
            errors: RefCell::default(),
        };
        Ok(Self { api, seed, control_plane: proxies, started_proxies: Cell::new(0), network: Rc::new(network) })
    }

    /// Fails if the control plane has ended the stream of a proxy, or sent what Envoy would reject.
    pub(crate) fn check_streams(&self) -> Result<()> {
        self.network.errors.take().into_iter().next().map_or(Ok(()), Err)
    }

    /// Starts a proxy that registers its Dataplane, and waits until it is in service. The seed decides how slow its link is.
    ///
    /// # Errors
    /// When the control plane refuses the service or the proxy.
    pub async fn start_proxy(&self, name: &str, workload: SimulatedWorkload) -> Result<SimulatedProxy> {
        let labels = json!({model::labels::WORKLOAD: workload.name});
        self.api.apply(&[sandbox::resources::service(workload.name, workload.protocol, &labels)]).await?;
        self.start_instance(name, workload, 8080).await
    }

    /// The same without writing a MeshService. The one that the control plane generates has this port.
    ///
    /// # Errors
    /// When the control plane refuses the proxy.
    pub async fn start_instance(&self, name: &str, workload: SimulatedWorkload, port: u16) -> Result<SimulatedProxy> {
        let labels = json!({model::labels::WORKLOAD: workload.name});
        let number = self.started_proxies.replace(self.started_proxies.get() + 1);
        let address = IpAddr::from(Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + number));
        let inbound =
            json!({"name": sandbox::INBOUND, "port": port, "servicePort": 8081, "protocol": workload.protocol});
        let outbounds = (FIRST_OUTBOUND_PORT..).zip(workload.calls).map(
            |(port, service)| json!({"port": port, "backendRef": {"kind": "MeshService", "name": service, "port": 80}}),
        );
        let networking = json!({"address": address, "inbound": [inbound], "outbound": Vec::from_iter(outbounds)});
        let dataplane =
            json!({"type": "Dataplane", "mesh": "default", "name": name, "labels": labels, "networking": networking});
        let token = self.api.issue_token(name, workload.name).await?;
        let agent = Rc::new(Agent {
            id: ProxyId::parse(&format!("default.{name}"))?,
            address,
            outbounds: workload.calls.to_vec(),
            link: self.network.create_link(),
            sidecar: RefCell::new(Sidecar::new()),
            log: RefCell::new(CallLog::new()),
            dataplane: RefCell::new(dataplane),
            token,
            control_plane: self.control_plane.clone(),
            exit: Default::default(),
        });
        self.network.machines.borrow_mut().insert(address, Rc::clone(&agent));
        let stream = AbortOnDropHandle::new(spawn_local(Rc::clone(&self.network).run_agent(Rc::clone(&agent))));
        let proxy = SimulatedProxy { agent, network: Rc::clone(&self.network), stream };
        let read = async || proxy.agent.is_in_service().await;
        poll(&format!("{name} is in service"), WAIT_TIMEOUT, read, |is_in_service| *is_in_service).await?;
        Ok(proxy)
    }

    /// Stalls a random link for up to `stall_max` every few seconds, until the handle is dropped.
    pub fn stall_links(&self, stall_max: Duration) -> AbortOnDropHandle<()> {
        let network = Rc::clone(&self.network);
        AbortOnDropHandle::new(spawn_local(async move {
            loop {
                let pause = network.random.borrow_mut().random_range(Duration::ZERO..stall_max);
                sleep(pause).await;
                let random = &mut *network.random.borrow_mut();
                if let Some(agent) = network.machines.borrow().values().choose(random) {
                    agent.link.stall(random.random_range(Duration::ZERO..stall_max));
                }
            }
        }))
    }

    /// The calls since the last time, in order.
    pub fn take_calls(&self) -> Vec<CallRecord> {
        self.network.calls.take()
    }
}

impl Network {
    fn create_link(&self) -> Link {
        let mut random = self.random.borrow_mut();
        Link::new(random.random(), random.random_range(Duration::ZERO..DELAY_MAX))
    }

    async fn run_agent(self: Rc<Self>, agent: Rc<Agent>) {
        let ended = agent.run().await.with_context(|| format!("the proxy {}", agent.id));
        self.errors.borrow_mut().extend(ended.err());
    }

    fn call(&self, caller: &Agent, call: &SimulatedCall) -> Result<Arc<str>, SimulatedCallError> {
        let outcome = make_call(caller, call, &self.machines.borrow(), &mut self.random.borrow_mut());
        let record = CallRecord { time: Instant::now(), caller: Arc::clone(&caller.id.name), outcome: outcome.clone() };
        self.calls.borrow_mut().push(record);
        outcome
    }
}

impl SimulatedProxy {
    pub fn link(&self) -> &Link {
        &self.agent.link
    }

    /// Gives its inbound another protocol, and reconnects to register that. A link that is cut stays so.
    pub async fn set_protocol(&self, protocol: &str) {
        self.agent.dataplane.borrow_mut()["networking"]["inbound"][0]["protocol"] = json!(protocol);
        self.agent.link.interrupt().await;
    }

    /// The CAs that it trusts now, in DER.
    pub fn list_trusted_cas(&self) -> BTreeSet<Vec<u8>> {
        self.agent.sidecar.borrow().list_trusted_cas().collect()
    }

    /// Makes one call, and returns the name of the proxy that served it.
    ///
    /// # Errors
    /// Why the proxies have failed it.
    pub fn call(&self, call: SimulatedCall) -> Result<Arc<str>, SimulatedCallError> {
        self.network.call(&self.agent, &call)
    }

    /// Repeats a call until the handle is dropped.
    pub fn repeat_call(&self, call: SimulatedCall, per_second: u32) -> AbortOnDropHandle<()> {
        let agent = Rc::clone(&self.agent);
        let network = Rc::clone(&self.network);
        AbortOnDropHandle::new(spawn_local(async move {
            let mut pace = interval(Duration::from_secs(1) / per_second);
            loop {
                pace.tick().await;
                drop(network.call(&agent, &call));
            }
        }))
    }

    /// Stops as after SIGTERM: it tells the control plane, serves until the end of the drain time, and exits.
    ///
    /// # Errors
    /// When the control plane refuses the notice.
    pub async fn stop(mut self) -> Result<()> {
        self.agent.announce_stop().await?;
        sleep(DRAIN_TIME).await;
        self.agent.exit.cancel();
        Ok((&mut self.stream).await?)
    }
}

impl Drop for SimulatedProxy {
    fn drop(&mut self) {
        self.network.machines.borrow_mut().remove(&self.agent.address);
    }
}
