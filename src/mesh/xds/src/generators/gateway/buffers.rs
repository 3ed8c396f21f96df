//! Sizes the buffers of gateways, and of the sidecars behind them, by the memory of the proxy.
//!
//! Anybody can download slowly from a gateway. Each proxy on the way then holds one HTTP/2 window of the response, because Envoy uses
//! its own window also as the limit of what it buffers for sending. A window is also all that a stream transfers in one round trip,
//! so a proxy with more memory gets larger ones. With the shares below, a thousand slow downloads take about half of the memory.

use crate::bootstrap::ProxyMetadata;
use crate::envoy::UInt32Value;
use crate::envoy::core::socket_option::SocketState;
use crate::envoy::core::{Http2ProtocolOptions, SocketOption};
use crate::envoy::upstream_http::http_protocol_options::UpstreamProtocolOptions;
use crate::envoy::upstream_http::http_protocol_options::explicit_http_config::ProtocolConfig;
use crate::generators::envoy_builders::{STREAM_WINDOW_BYTES, tcp_option};
use crate::resource_set::{ClusterResource, ResourceSet};

/// Assumed for a proxy that reports no memory.
const DEFAULT_MEMORY_BYTES: usize = 1 << 30;
/// From this size on, all windows have their largest value.
const AMPLE_MEMORY_BYTES: usize = 8 << 30;
/// The smallest window that Envoy accepts.
const WINDOW_MIN_BYTES: u32 = 64 << 10;

/// The number of bytes that a gateway reads ahead from a client, as Envoy recommends for an edge proxy.
pub(super) const CLIENT_BUFFER_BYTES: u32 = 32 << 10;
/// The number of bytes that a proxy reads ahead from a backend. Envoy's default is 1 MiB.
const BACKEND_BUFFER_BYTES: u32 = 64 << 10;
/// The largest request that is kept for a retry, as in a sidecar.
pub(super) const RETRY_BUFFER_BYTES: u64 = 1 << 20;

/// The memory of a proxy, rounded down to a power of two so that similar machines share their configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MemoryBudget {
    bytes: usize,
}

impl MemoryBudget {
    pub(crate) fn for_proxy(metadata: &ProxyMetadata) -> Self {
        Self::new(metadata.memory_bytes().unwrap_or(DEFAULT_MEMORY_BYTES))
    }

    fn new(bytes: usize) -> Self {
        Self { bytes: 1 << bytes.clamp(1, AMPLE_MEMORY_BYTES).ilog2() }
    }

    fn share_window(self, streams: usize, max_bytes: u32) -> u32 {
        u32::try_from(self.bytes / streams).unwrap_or(max_bytes).clamp(WINDOW_MIN_BYTES, max_bytes)
    }

    /// The window for uploads from clients, whose round trips are the longest. A slow network fills the buffer of the connection
    /// first, so only a client that stops reading one stream makes the gateway hold this much.
    pub(super) fn client_window(self) -> u32 {
        self.share_window(680, 4 << 20)
    }

    /// Applies the budget to the clusters of a gateway's route.
    pub(crate) fn limit_backends(self, set: &mut ResourceSet) {
        set.clusters.values_mut().for_each(|resource| limit_cluster(resource, self.share_window(4096, 1 << 20)));
    }

    /// Applies the budget to the HTTP inbounds of a sidecar that gateways call.
    pub(crate) fn limit_inbounds(self, set: &mut ResourceSet) {
        let window = self.share_window(2560, STREAM_WINDOW_BYTES);
        let managers = set.inbound_listeners_mut().flat_map(|listener| listener.hcms_mut());
        managers.flat_map(|hcm| &mut hcm.http2_protocol_options).for_each(|options| set_window(options, window));
        for resource in set.clusters.values_mut().filter(|resource| resource.protocol.is_http()) {
            limit_cluster(resource, window);
            resource.cluster.upstream_bind_config.get_or_insert_default().socket_options.push(limit_receive_buffer());
        }
    }
}

fn limit_cluster(resource: &mut ClusterResource, window: u32) {
    resource.cluster.per_connection_buffer_limit_bytes = Some(UInt32Value { value: BACKEND_BUFFER_BYTES });
    let protocol = resource.http_options.as_mut().and_then(|options| options.upstream_protocol_options.as_mut());
    if let Some(UpstreamProtocolOptions::ExplicitHttpConfig(explicit)) = protocol
        && let Some(ProtocolConfig::Http2ProtocolOptions(options)) = &mut explicit.protocol_config
    {
        set_window(options, window);
    }
}

fn set_window(options: &mut Http2ProtocolOptions, bytes: u32) {
    options.initial_stream_window_size = Some(UInt32Value { value: bytes });
}

/// Linux charges socket buffers to the container, and would let that of a local connection grow to megabytes.
fn limit_receive_buffer() -> SocketOption {
    const SOL_SOCKET: i64 = 1;
    const SO_RCVBUF: i64 = 8;
    let option = tcp_option("SO_RCVBUF", SO_RCVBUF, BACKEND_BUFFER_BYTES.into(), SocketState::StatePrebind);
    SocketOption { level: SOL_SOCKET, ..option }
}

/// Keeps Linux from queueing megabytes for a slow client. Data in flight is not limited, so fast clients lose nothing.
pub(super) fn limit_unsent_bytes() -> SocketOption {
    const TCP_NOTSENT_LOWAT: i64 = 25;
    tcp_option("TCP_NOTSENT_LOWAT", TCP_NOTSENT_LOWAT, CLIENT_BUFFER_BYTES.into(), SocketState::StatePrebind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_grow_with_the_memory_between_their_limits() {
        for (memory_mib, window_kib) in [(32, 64), (512, 771), (1000, 771), (1024, 1542), (1 << 20, 4096)] {
            assert_eq!(MemoryBudget::new(memory_mib << 20).client_window() >> 10, window_kib, "{memory_mib} MiB");
        }
    }
}
