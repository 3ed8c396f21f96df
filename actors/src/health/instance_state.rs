//! Tells a starting `kuma-dp` whether its instance has become an endpoint that other proxies can call. `kuma-dp` does not
//! report readiness before then.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use http::HeaderMap;
use model::address::is_remote;
use model::kinds::dataplane::{Dataplane, Inbound, InboundState, Presence};
use model::kinds::mesh_service::{GENERATOR, MeshService};
use model::registry::MESH_SERVICE;
use model::{Resource, labels};
use store::State;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};
use xds::health::pending_probes;

use super::update::Reporter;
use super::watchers::{Watcher, Watchers};
use crate::admission::admit_reporter;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::proxy_id::ProxyId;

/// Allows for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the store shows that a proxy has finished starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InstanceState {
    /// The proxy has its configuration, and its probes have passed.
    InService,
    /// The proxy receives no calls yet. The list contains the hosts and ports whose TCP probes have not passed, and may be empty.
    OutOfService(Vec<(String, u16)>),
    /// The instance is out of service for maintenance, with this reason.
    Drained(String),
    /// The store has no quorum, or is unreachable.
    Unknown,
}

/// Reads the state of an instance. While it is out of service, this waits up to `wait` for a change.
pub(crate) async fn read_instance_state(
    shared: &SharedContext,
    watchers: &Arc<Watchers>,
    headers: &HeaderMap,
    id: &ProxyId,
    agent_id: &str,
    wait: Duration,
) -> Result<InstanceState, AdmissionError> {
    let token = PresentedToken::from_headers(headers, clock::now())?;
    let (_, grants) = admit_reporter(shared, Arc::clone(&token), id)?;
    let reporter = Reporter::new(id, &token, grants, agent_id);
    let watcher = Watcher::new(watchers, id.dataplane());
    let deadline = Instant::now() + wait;
    let Ok(mut state) = shared.store.caught_up().await else { return Ok(InstanceState::Unknown) };
    loop {
        let found = find_instance_state(shared, &state, id, &reporter)?;
        if !matches!(found, InstanceState::OutOfService(_)) || timeout_at(deadline, watcher.changed()).await.is_err() {
            return Ok(found);
        }
        state = shared.store.snapshot();
    }
}

fn find_instance_state(
    shared: &SharedContext,
    state: &State,
    id: &ProxyId,
    reporter: &Reporter<'_>,
) -> Result<InstanceState, AdmissionError> {
    // Ignore a Dataplane that a previous `kuma-dp` process has registered: its state says nothing about the process that is
    // asking.
    let own =
        state.get(&id.dataplane()).filter(|it| !reporter.is_registered_by_other_agent(it) && reporter.may_probe(it));
    let Some(stored) = own else { return Ok(InstanceState::OutOfService(Vec::new())) };
    reporter.check(shared, state, stored)?;
    let Some(dataplane) = stored.spec::<Dataplane>() else { return Ok(InstanceState::OutOfService(Vec::new())) };
    if let Some(drain) = dataplane.drain() {
        return Ok(InstanceState::Drained(drain.reason.clone()));
    }
    let is_checked = shared.settings.health.is_some();
    let is_pending = |it: &Inbound| it.service_probe.is_some() && !it.is_ready() && it.state != InboundState::Ignored;
    if is_checked && dataplane.inbounds().iter().any(is_pending) {
        return Ok(InstanceState::OutOfService(pending_probes(dataplane)));
    }
    let is_serving = Presence::from_dataplane(stored) == Presence::Serving;
    Ok(if is_serving { InstanceState::InService } else { InstanceState::OutOfService(Vec::new()) })
}

/// Whether the control plane can connect to each inbound of a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InboundReachability {
    /// All inbounds accept connections.
    Reachable,
    /// The connection to this socket has failed with this error.
    Unreachable(SocketAddr, String),
    /// The same for a machine in a zone on Kubernetes, whose network may not be routed to that of the Pods.
    UnreachableFromCluster(SocketAddr, String),
    /// The Dataplane has another address than the request has come from, so no connection was attempted.
    NotChecked,
    /// The generated service of the workload has only these ports, which are those of another instance.
    ServiceHasOtherPorts(Vec<i32>),
}

/// The ports of the generated service of a Dataplane, if its inbounds have none of them.
fn find_other_ports(state: &State, dataplane: &Resource) -> Option<Vec<i32>> {
    let workload = dataplane.label(labels::WORKLOAD)?;
    let service = state.in_mesh(MESH_SERVICE, &dataplane.key.mesh).find(|service| {
        service.is_local()
            && service.label(labels::MANAGED_BY) == Some(GENERATOR)
            && service.label(labels::DISPLAY_NAME) == Some(workload)
    })?;
    let ports: Vec<_> = service.spec::<MeshService>()?.ports.iter().map(|port| port.port).collect();
    let is_served = |inbound: &Inbound| i32::try_from(inbound.port).is_ok_and(|port| ports.contains(&port));
    (!dataplane.spec::<Dataplane>()?.inbounds().iter().any(is_served)).then_some(ports)
}

/// Connects to the inbounds of a proxy, but only at `peer`, so that a proxy cannot make the control plane connect to other machines.
/// A Kubernetes Service hides the peer. There, the address of the Dataplane counts. Nothing is sent on the connection.
pub(crate) async fn check_inbounds(
    shared: &SharedContext,
    headers: &HeaderMap,
    id: &ProxyId,
    peer: IpAddr,
) -> Result<InboundReachability, AdmissionError> {
    admit_reporter(shared, PresentedToken::from_headers(headers, clock::now())?, id)?;
    let state = shared.store.snapshot();
    if let Some(ports) = state.get(&id.dataplane()).and_then(|dataplane| find_other_ports(&state, dataplane)) {
        return Ok(InboundReachability::ServiceHasOtherPorts(ports));
    }
    let stored = state.spec::<Dataplane>(&id.dataplane()).cloned();
    drop(state);
    let is_in_cluster = shared.settings.view.kubernetes;
    let may_connect =
        |address: &IpAddr| *address == peer && !peer.is_loopback() || is_in_cluster && is_remote(*address);
    let address = stored.as_ref().and_then(|dataplane| dataplane.address().parse().ok()).filter(may_connect);
    let Some((dataplane, address)) = stored.zip(address) else {
        return Ok(InboundReachability::NotChecked);
    };
    let ports = dataplane.inbounds().iter().filter_map(|inbound| u16::try_from(inbound.port).ok());
    let attempts = ports.map(async |port| {
        let socket = SocketAddr::new(address, port);
        let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(socket)).await;
        let error = connected.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())).err()?;
        let outcome =
            if is_in_cluster { InboundReachability::UnreachableFromCluster } else { InboundReachability::Unreachable };
        Some(outcome(socket, error.kind().to_string()))
    });
    Ok(join_all(attempts).await.into_iter().flatten().next().unwrap_or(InboundReachability::Reachable))
}
