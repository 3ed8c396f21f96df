//! Closes connections whose peer is silent, and renews those through zone ingresses.

use model::kinds::mesh_timeout::TimeoutConf;
use policy::Rules;

use crate::envoy::core::socket_option::SocketState;
use crate::envoy::core::{Http2ProtocolOptions, KeepaliveSettings, TcpKeepalive};
use crate::envoy::upstream_http::http_protocol_options::UpstreamProtocolOptions;
use crate::envoy::upstream_http::http_protocol_options::explicit_http_config::ProtocolConfig;
use crate::envoy::{UInt32Value, duration, seconds};
use crate::generators::envoy_builders::tcp_option;
use crate::generators::outbound::spans_zones;
use crate::policies::mesh_circuit_breaker::{default_threshold, effective_limit};
use crate::protocol::Protocol;
use crate::resource_set::{ClusterResource, Origin, ResourceSet};
use crate::view::MeshView;

/// With Envoy's jitter, a silent connection is closed after at most 14 seconds. That is before the default request timeout, and
/// leaves time for one connect timeout within 20 seconds.
const PING_INTERVAL_S: i64 = 5;
const PING_TIMEOUT_S: i64 = 8;
/// A ping waits behind several MiB of an upload, which takes long on a slow link. So between zones, TCP detects silence first: it
/// sees that data is acknowledged.
const CROSS_ZONE_PING_TIMEOUT_S: i64 = 60;
/// A pooled HTTP connection is closed after 11 seconds of silence, because it would get further requests.
const POOL_KEEPALIVE: TcpKeepalive = keepalive(5, 2);
/// Other connections are closed after a minute. They delay no new call, and should survive a short outage of the network.
const STREAM_KEEPALIVE: TcpKeepalive = keepalive(30, 10);
/// Keepalives pause while data is unacknowledged. This option of Linux (`netinet/tcp.h`) closes the connection then. It also
/// closes one whose peer does not read, so it is only for HTTP/2, which has its own flow control.
const TCP_USER_TIMEOUT: i64 = 18;
/// It also ends keepalives, and starts again with a request. So a silent connection lasts at most twice as long.
const USER_TIMEOUT_MS: i64 = 9_000;
/// After this time a connection gets no new requests, and it is closed after its last one. Each renewal costs a TLS handshake.
/// It also bounds the recovery when a load balancer or an ingress of Kuma hides from TCP that the peer is silent.
const CROSS_ZONE_AGE_S: i64 = 15;

const fn keepalive(idle_s: u32, interval_s: u32) -> TcpKeepalive {
    TcpKeepalive {
        keepalive_probes: Some(UInt32Value { value: 3 }),
        keepalive_time: Some(UInt32Value { value: idle_s }),
        keepalive_interval: Some(UInt32Value { value: interval_s }),
    }
}

/// Sets HTTP/2 pings where a proxy answers them: gRPC servers disconnect clients that ping them. Sets options of TCP where there
/// are no pings, or where their timeout is long.
pub(crate) fn close_silent(view: &MeshView, set: &mut ResourceSet) {
    for (destination, resource) in set.destination_clusters_mut() {
        let may_ping =
            resource.origin == Origin::Outbound && view.port(&destination).is_some_and(|port| port.proxies_serve_http);
        let (protocol, is_cross_zone) = (resource.protocol, spans_zones(&destination, &view.settings().zone));
        let Some(options) = http2_options(resource).filter(|_| protocol.is_http()) else {
            set_tcp_options(resource, protocol);
            continue;
        };
        if may_ping {
            options.connection_keepalive.get_or_insert(KeepaliveSettings {
                interval: Some(seconds(PING_INTERVAL_S)),
                timeout: Some(seconds(if is_cross_zone { CROSS_ZONE_PING_TIMEOUT_S } else { PING_TIMEOUT_S })),
                ..Default::default()
            });
        }
        if !may_ping || is_cross_zone {
            set_tcp_options(resource, Protocol::Http2);
        }
    }
    if let Some(resource) = set.clusters.get_mut(crate::names::POD_ADDRESSES) {
        set_tcp_options(resource, Protocol::Tcp);
    }
    for resource in set.clusters_of_mut(Origin::Ingress) {
        let port = resource.name().parse().ok().and_then(|kri| view.port(&kri));
        let is_http = port.is_some_and(|port| port.port.protocol.is_http());
        set_tcp_options(resource, if is_http { Protocol::Http2 } else { Protocol::Tcp });
    }
}

/// `protocol` is that of the connection, not that of the workload.
fn set_tcp_options(ClusterResource { cluster, .. }: &mut ClusterResource, protocol: Protocol) {
    let keepalive = &mut cluster.upstream_connection_options.get_or_insert_default().tcp_keepalive;
    if keepalive.is_some() {
        return;
    }
    *keepalive = Some(if protocol.is_http() { POOL_KEEPALIVE } else { STREAM_KEEPALIVE });
    if matches!(protocol, Protocol::Http2 | Protocol::Grpc) {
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

/// A zone ingress chooses an instance for each connection, so new instances get requests only on new connections. `timeouts` are
/// the rules of MeshTimeouts, and `zone` is that of the proxy.
pub(crate) fn limit_age(zone: &str, timeouts: Option<&Rules>, set: &mut ResourceSet) {
    let cross_zone = set.outbound_clusters_mut().filter(|(to, it)| it.protocol.is_http() && spans_zones(to, zone));
    for (destination, resource) in cross_zone {
        let conf = timeouts.and_then(|rules| rules.to.for_destination(&destination)?.conf.typed::<TimeoutConf>().ok());
        let configured = conf.and_then(|conf| conf.http.as_ref()?.max_connection_duration);
        // Each long request can keep an old connection open. These must not use up the limit of connections.
        let limits = default_threshold(&mut resource.cluster);
        let has_room = effective_limit(limits.max_connections) >= effective_limit(limits.max_requests);
        let options = resource.http_options_mut().common_http_protocol_options.get_or_insert_default();
        if options.max_connection_duration.is_none_or(|age| age == seconds(0)) {
            options.max_connection_duration =
                configured.map(|age| duration(age.to_std())).or(has_room.then(|| seconds(CROSS_ZONE_AGE_S)));
        }
    }
}
