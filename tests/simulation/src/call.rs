//! The way of a call through the listener, routes, cluster and endpoints of its caller, a handshake, and the listener of its server.
//!
//! Each call opens a connection of its own, and is tried once. Permissions count only as far as a handshake enforces them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use crate::call_log::LogValues;
use crate::resources::LastFilter;
use crate::sidecar::Sidecar;
use crate::stream::Agent;
use crate::tls::{HandshakeError, TlsContext};

/// The port at which an application calls its first service.
pub(crate) const FIRST_OUTBOUND_PORT: u16 = 20000;

/// A call, and how the application behind its server responds.
#[derive(Clone, Copy, Debug)]
pub struct SimulatedCall {
    pub service: &'static str,
    pub path: &'static str,
    pub status: u16,
    pub latency: Duration,
    /// The client cancels an HTTP request after this time.
    pub patience: Duration,
    /// Whether a TCP connection stays open without data, as in a pool.
    pub stays_idle: bool,
}

impl SimulatedCall {
    /// A call that succeeds in 5 ms.
    pub const fn to(service: &'static str) -> Self {
        Self {
            service,
            path: "/",
            status: 200,
            latency: Duration::from_millis(5),
            patience: Duration::MAX,
            stays_idle: false,
        }
    }
}

/// Why the proxies fail a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SimulatedCallError {
    #[error("the caller has no listener for the service")]
    NoListener,
    #[error("no route leads to a cluster")]
    NoRoute,
    #[error("the cluster of the route is not in use")]
    NoCluster,
    #[error("the cluster has no healthy endpoint")]
    NoEndpoint,
    #[error("nothing listens at {0}")]
    Refused(SocketAddr),
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
    #[error("a TCP inbound passes the HTTP/2 of the caller's proxy to an application with HTTP/1.1")]
    OtherProtocol,
    #[error("the timeout of the route has passed")]
    Timeout,
}

/// The server of a call.
struct Reached {
    server: Arc<str>,
    /// Whether the route's timeout has ended the call.
    has_timed_out: bool,
}

/// Makes a call, logs it at both ends, and returns the name of its server.
pub(crate) fn make_call(
    caller: &Agent,
    call: &SimulatedCall,
    machines: &BTreeMap<IpAddr, Rc<Agent>>,
    random: &mut StdRng,
) -> Result<Arc<str>, SimulatedCallError> {
    let sidecar = caller.sidecar.borrow();
    let port = (FIRST_OUTBOUND_PORT..).zip(&caller.outbounds).find(|(_, service)| **service == call.service);
    let listener = port.and_then(|(port, _)| sidecar.find_listener((Ipv4Addr::LOCALHOST, port).into()));
    let filter =
        listener.and_then(|it| sidecar.find_last_filter(it.chains.first()?)).ok_or(SimulatedCallError::NoListener)?;
    let client = SocketAddr::new(caller.address, random.random_range(1024..=u16::MAX));
    let mut values = describe_call(call, client);
    let reached = forward(&sidecar, filter, call, machines, random, &mut values);
    let outcome =
        reached.and_then(|it| if it.has_timed_out { Err(SimulatedCallError::Timeout) } else { Ok(it.server) });
    match outcome {
        Ok(_) if call.patience < call.latency => {
            values.extend(describe_cancel("downstream_remote_disconnect", call.patience))
        }
        Ok(_) => {}
        Err(error) => values.extend(describe_error(error)),
    }
    log_call(caller, filter, call, values, outcome.is_ok());
    outcome
}

/// Adds the chosen cluster and endpoint to `values`.
fn forward(
    sidecar: &Sidecar,
    filter: &LastFilter,
    call: &SimulatedCall,
    machines: &BTreeMap<IpAddr, Rc<Agent>>,
    random: &mut StdRng,
    values: &mut LogValues,
) -> Result<Reached, SimulatedCallError> {
    let route = sidecar.find_route(filter, call.path).ok_or(SimulatedCallError::NoRoute)?;
    let (cluster, _) =
        route.clusters.choose_weighted(random, |(_, weight)| *weight).map_err(|_| SimulatedCallError::NoRoute)?;
    values.push(("UPSTREAM_CLUSTER_RAW", cluster.clone()));
    let (tls, endpoints) = sidecar.find_cluster(cluster).ok_or(SimulatedCallError::NoCluster)?;
    let endpoint = *endpoints.choose(random).ok_or(SimulatedCallError::NoEndpoint)?;
    values.extend(["UPSTREAM_HOST", "UPSTREAM_HOSTS_ATTEMPTED"].map(|operator| (operator, endpoint.to_string())));

    let refused = SimulatedCallError::Refused(endpoint);
    let server = machines.get(&endpoint.ip()).ok_or(refused)?;
    let inbound = server.sidecar.borrow();
    let mut chains = inbound.find_listener(endpoint).ok_or(refused)?.chains.iter();
    let chain = chains.find(|chain| chain.tls.is_some() == tls.is_some()).ok_or(HandshakeError::OtherTransport)?;
    let mut values = values.clone();
    if let Some((of_caller, of_server)) = tls.zip(chain.tls.as_ref()) {
        values.push(("DOWNSTREAM_PEER_URI_SAN", shake_hands((sidecar, of_caller), (&inbound, of_server))?));
    }
    let inbound_filter = inbound.find_last_filter(chain).ok_or(refused)?;
    if filter.is_http && !inbound_filter.is_http {
        return Err(SimulatedCallError::OtherProtocol);
    }
    let timeout = route.timeout.unwrap_or(Duration::MAX);
    if timeout.min(call.patience) < call.latency {
        values.extend(describe_cancel("http2.remote_reset", timeout.min(call.patience)));
    }
    log_call(server, inbound_filter, call, values, true);
    Ok(Reached { server: Arc::clone(&server.id.name), has_timed_out: timeout < call.latency.min(call.patience) })
}

/// Returns the SPIFFE ID of the caller.
fn shake_hands(
    (caller, of_caller): (&Sidecar, &TlsContext),
    (server, of_server): (&Sidecar, &TlsContext),
) -> Result<String, HandshakeError> {
    let (caller_certificate, caller_trust) = caller.find_secrets(of_caller)?;
    let (server_certificate, server_trust) = server.find_secrets(of_server)?;
    of_caller.negotiate(of_server, server_certificate)?;
    of_caller.verify(caller_trust, server_certificate)?;
    of_server.verify(server_trust, caller_certificate)?;
    Ok(caller_certificate.spiffe_id.clone())
}

fn log_call(agent: &Agent, filter: &LastFilter, call: &SimulatedCall, mut values: LogValues, is_connected: bool) {
    let Some(format) = &filter.log_format else { return };
    let events: &[&str] = match (filter.is_http, is_connected, call.stays_idle) {
        (true, ..) => &["DownstreamEnd"],
        (false, false, _) => &["TcpConnectionEnd"],
        (false, true, true) => &["TcpUpstreamConnected"],
        (false, true, false) => &["TcpUpstreamConnected", "TcpConnectionEnd"],
    };
    for event in events {
        let bytes = if *event == "TcpUpstreamConnected" { "0" } else { "100" };
        values.extend(to_values([("ACCESS_LOG_TYPE", event), ("BYTES_SENT", bytes), ("BYTES_RECEIVED", bytes)]));
        agent.log.borrow_mut().add(format, &values);
    }
}

fn to_values<const N: usize>(values: [(&'static str, &str); N]) -> LogValues {
    values.into_iter().map(|(operator, value)| (operator, value.to_owned())).collect()
}

fn describe_call(call: &SimulatedCall, client: SocketAddr) -> LogValues {
    let latency_ms = call.latency.as_millis().to_string();
    to_values([
        ("REQ", "POST"),
        ("PATH", call.path),
        ("RESPONSE_CODE", &call.status.to_string()),
        ("RESPONSE_CODE_DETAILS", "via_upstream"),
        ("RESPONSE_DURATION", &latency_ms),
        ("DURATION", &latency_ms),
        ("UPSTREAM_CONNECTION_ID", "1"),
        ("UPSTREAM_REQUEST_ATTEMPT_COUNT", "1"),
        ("UPSTREAM_LOCAL_ADDRESS", &client.to_string()),
        ("DOWNSTREAM_DIRECT_REMOTE_ADDRESS", &client.to_string()),
        ("DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT", &client.ip().to_string()),
    ])
}

fn describe_cancel(details: &str, waited: Duration) -> LogValues {
    to_values([
        ("RESPONSE_CODE", "0"),
        ("RESPONSE_CODE_DETAILS", details),
        ("RESPONSE_DURATION", "-"),
        ("DURATION", &waited.as_millis().to_string()),
    ])
}

/// The status, flags and details with which Envoy logs the error.
fn describe_error(error: SimulatedCallError) -> LogValues {
    let (status, flags, details) = match error {
        SimulatedCallError::NoListener | SimulatedCallError::NoRoute => ("404", "NR", "route_not_found"),
        SimulatedCallError::NoCluster => ("503", "NC", "cluster_not_found"),
        SimulatedCallError::NoEndpoint => ("503", "UH", "no_healthy_upstream"),
        SimulatedCallError::Refused(_) => {
            ("503", "UF", "upstream_reset_before_response_started{remote_connection_failure}")
        }
        SimulatedCallError::Handshake(_) => {
            ("503", "UF", "upstream_reset_before_response_started{TLS_error:SSL_routines}")
        }
        SimulatedCallError::OtherProtocol => ("502", "UPE", "upstream_reset_before_response_started{protocol_error}"),
        SimulatedCallError::Timeout => ("504", "UT", "response_timeout"),
    };
    to_values([
        ("RESPONSE_CODE", status),
        ("RESPONSE_FLAGS", flags),
        ("RESPONSE_CODE_DETAILS", details),
        ("RESPONSE_DURATION", "-"),
        ("UPSTREAM_CONNECTION_ID", if error == SimulatedCallError::Timeout { "1" } else { "-" }),
    ])
}
