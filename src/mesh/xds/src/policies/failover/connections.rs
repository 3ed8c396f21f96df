//! Keeps new requests off connections whose peer is silent, and closes these connections only when an outage is long.
//!
//! Closing a silent connection soon would also end its streams. So connections get new requests only while they are young.

use model::Kri;
use model::kinds::mesh_timeout::TimeoutConf;
use policy::Rules;

use crate::envoy::cluster::Cluster;
use crate::envoy::core::socket_option::SocketState;
use crate::envoy::core::{Http2ProtocolOptions, KeepaliveSettings, TcpKeepalive};
use crate::envoy::upstream_http::http_protocol_options::UpstreamProtocolOptions;
use crate::envoy::upstream_http::http_protocol_options::explicit_http_config::ProtocolConfig;
use crate::envoy::{UInt32Value, duration, seconds};
use crate::generators::envoy_builders::tcp_option;
use crate::names::POD_ADDRESSES;
use crate::policies::mesh_circuit_breaker::{ENVOY_LIMIT, default_threshold, effective_limit};
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, ListenerResource, Origin, ResourceSet};

/// After this time a connection gets no new requests, and it is closed after its last one. Each renewal costs a TLS handshake.
/// With one connect timeout, new calls leave a silent endpoint within 20 seconds.
const AGE_S: i64 = 15;
/// Closes an idle connection 65 seconds after its last packet. An outage of up to 45 seconds ends before the last probe.
const KEEPALIVE: TcpKeepalive = TcpKeepalive {
    keepalive_time: Some(UInt32Value { value: 15 }),
    keepalive_interval: Some(UInt32Value { value: 5 }),
    keepalive_probes: Some(UInt32Value { value: 10 }),
};
/// Keepalives pause while data is unacknowledged. This option of Linux (`netinet/tcp.h`) closes the connection then. It also
/// closes one whose peer does not read, so it is only for HTTP/2, which has its own flow control.
const TCP_USER_TIMEOUT: i64 = 18;
/// TCP doubles the pause between retransmissions, so the first one after an outage of 30 seconds can come after 60.
const USER_TIMEOUT_MS: i64 = 65_000;
/// Pings keep idle streams open through load balancers, and find a frozen proxy whose machine still acknowledges data.
const PING_INTERVAL_S: i64 = 30;
/// A ping waits behind the data of uploads, which takes minutes on a slow link.
const PING_TIMEOUT_S: i64 = 300;

/// The protocol of a port of a destination, and whether proxies answer there.
#[derive(Clone, Copy)]
pub(crate) struct CalledPort {
    pub(crate) protocol: Protocol,
    /// Whether HTTP connections to the port certainly end at a proxy.
    pub(crate) proxies_serve_http: bool,
}

/// Sets TCP keepalives on both ends of connections that leave the machine, and HTTP/2 pings where a proxy answers them: gRPC
/// servers disconnect clients that ping them.
pub(crate) fn close_silent(describe: impl Fn(&Kri) -> Option<CalledPort>, set: &mut ResourceSet) {
    for (destination, resource) in set.destination_clusters_mut() {
        // A cluster that lists its own endpoints leads to an external server, and not to a zone egress.
        let leads_to_proxies = resource.origin == Origin::Outbound && resource.cluster.load_assignment.is_none();
        let may_ping = leads_to_proxies && describe(&destination).is_some_and(|port| port.proxies_serve_http);
        let is_http = resource.protocol.is_http();
        let options = http2_options(resource).filter(|_| is_http);
        let is_http2 = options.is_some();
        if let Some(options) = options.filter(|_| may_ping) {
            options.connection_keepalive.get_or_insert(KeepaliveSettings {
                interval: Some(seconds(PING_INTERVAL_S)),
                timeout: Some(seconds(PING_TIMEOUT_S)),
                ..Default::default()
            });
        }
        set_tcp_options(&mut resource.cluster, is_http2);
    }
    for resource in set.clusters_of_mut(Origin::Ingress) {
        let port = resource.name().parse().ok().and_then(|kri| describe(&kri));
        set_tcp_options(&mut resource.cluster, port.is_some_and(|port| port.protocol.is_http()));
    }
    set.passthrough_clusters_mut().for_each(|resource| set_tcp_options(&mut resource.cluster, false));
    if let Some(resource) = set.clusters.get_mut(POD_ADDRESSES) {
        set_tcp_options(&mut resource.cluster, false);
    }
    // The workload's own keepalives reach only its proxy. A dead caller would keep its session, and its locks in a database.
    for resource in set.listeners.values_mut().filter(|listener| accepts_remote_callers(listener)) {
        resource.listener.tcp_keepalive.get_or_insert(KEEPALIVE);
    }
}

fn accepts_remote_callers(resource: &ListenerResource) -> bool {
    matches!(
        resource.origin,
        Origin::Inbound | Origin::Transparent | Origin::Ingress | Origin::Egress | Origin::Gateway
    ) && resource.is_inbound_direction()
        && resource.listener.bind_to_port.is_none_or(|binds| binds.value)
}

fn set_tcp_options(cluster: &mut Cluster, is_http2: bool) {
    let keepalive = &mut cluster.upstream_connection_options.get_or_insert_default().tcp_keepalive;
    if keepalive.is_some() {
        return;
    }
    *keepalive = Some(KEEPALIVE);
    if is_http2 {
        // Options of a patch follow, and so take precedence.
        let option = tcp_option("TCP_USER_TIMEOUT", TCP_USER_TIMEOUT, USER_TIMEOUT_MS, SocketState::StatePrebind);
        cluster.upstream_bind_config.get_or_insert_default().socket_options.insert(0, option);
    }
}

fn http2_options(resource: &mut ClusterResource) -> Option<&mut Http2ProtocolOptions> {
    let options = resource.http_options.as_mut()?.upstream_protocol_options.as_mut()?;
    let UpstreamProtocolOptions::ExplicitHttpConfig(explicit) = options else { return None };
    let ProtocolConfig::Http2ProtocolOptions(http2) = explicit.protocol_config.as_mut()? else { return None };
    Some(http2)
}

/// Limits the age of HTTP connections to destinations. This also gives requests to new instances behind a zone ingress, which
/// chooses an instance for each connection. `timeouts` are the rules of MeshTimeouts.
pub(crate) fn limit_age(timeouts: Option<&Rules>, set: &mut ResourceSet) {
    for (destination, resource) in set.destination_clusters_mut().filter(|(_, it)| it.protocol.is_http()) {
        let conf = timeouts.and_then(|rules| rules.to.for_destination(&destination)?.conf.typed::<TimeoutConf>().ok());
        let configured = conf.and_then(|conf| conf.http.as_ref()?.max_connection_duration);
        // Each long request can keep an old connection open. These must not use up a low limit of connections.
        let limits = default_threshold(&mut resource.cluster);
        let has_room = effective_limit(limits.max_connections) >= effective_limit(limits.max_requests).min(ENVOY_LIMIT);
        let options = resource.http_options_mut().common_http_protocol_options.get_or_insert_default();
        if options.max_connection_duration.is_none_or(|age| age == seconds(0)) {
            options.max_connection_duration =
                configured.map(|age| duration(age.to_std())).or(has_room.then(|| seconds(AGE_S)));
        }
    }
}
