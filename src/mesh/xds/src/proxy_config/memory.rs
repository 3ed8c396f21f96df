//! A rough estimate of the memory that a configuration needs in Envoy. It only warns, and never changes a configuration.
//!
//! Calibrated with Envoy 1.40 and two worker threads: a sidecar with mTLS and 1,500 HTTP ports of two Pods each needs
//! 240 MiB, and about 300 MiB with health checks. Connections, and the statistics of the clusters that are called, come on top.

use super::{EncodedResource, ProxyConfig, ProxyValues, ResourceType, TypeConfig};
use crate::bootstrap::ProxyMetadata;
use crate::wire_format::has_health_checks;

/// Envoy and `kuma-dp` without any service.
const BASE_BYTES: usize = 22 << 20;
/// A service that `kuma-dp` withholds needs this many times less memory than one in Envoy. The services that the workload calls
/// are not known here, so they count as connections do.
const WITHHELD_DIVISOR: usize = 8;
/// The rest is needed for connections, and for old listeners while they drain.
const WARNING_PERCENT: usize = 70;
/// The warning is rounded to this step, so that it does not change with every endpoint.
const STEP_MIB: usize = 32;

pub(super) fn estimate(resource: &EncodedResource) -> usize {
    let (fixed, per_encoded_byte) = match resource.ty {
        ResourceType::Listener => (56 << 10, 8),
        ResourceType::Cluster if has_health_checks(&resource.body.bytes()) => (108 << 10, 8),
        ResourceType::Cluster => (68 << 10, 8),
        ResourceType::Endpoint => (0, 48),
        ResourceType::Route | ResourceType::ExtensionConfig => (4 << 10, 8),
        ResourceType::Secret | ResourceType::Runtime => (0, 8),
    };
    fixed + per_encoded_byte * resource.body.len(ProxyValues::none())
}

impl ProxyConfig {
    /// The estimated memory of a proxy with this configuration, in bytes.
    pub(crate) fn estimated_memory(&self, workers: usize) -> usize {
        let loaded = self.types.iter().map(TypeConfig::estimated_memory).sum::<usize>();
        // Each worker thread beyond two adds about a 32nd.
        BASE_BYTES + if self.withholds_services { loaded / WITHHELD_DIVISOR } else { loaded / 32 * (30 + workers) }
    }

    /// A warning if this configuration takes most of the memory that the proxy has reported.
    pub fn memory_warning(&self, proxy: &ProxyMetadata) -> Option<String> {
        let available = proxy.memory_bytes()?;
        let needed = self.estimated_memory(proxy.workers());
        (needed > available / 100 * WARNING_PERCENT).then(|| {
            format!(
                "the configuration needs about {} MiB and the proxy has {} MiB, so it may run out of memory: limit the \
                 reachable services with a MeshScope (docs/operate/large-meshes.md), or give the proxy more memory",
                (needed >> 20).next_multiple_of(STEP_MIB),
                available >> 20
            )
        })
    }
}
