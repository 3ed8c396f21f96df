//! Estimates what Envoy builds at run time for a few bytes of configuration: hash tables, Lua VMs, and connections for health checks.
//!
//! The figures are in bytes, from Envoy 1.40.

use prost::Message as _;

use super::canonical::{fields, outermost};
use crate::envoy::cluster::Cluster;
use crate::envoy::cluster::cluster::common_lb_config::LocalityConfigSpecifier::LocalityWeightedLbConfig;
use crate::envoy::cluster::cluster::{LbConfig, LbPolicy};

/// The growth of Envoy's memory for each entry, as it was measured.
const RING_ENTRY_BYTES: u64 = 52;
const MAGLEV_ENTRY_BYTES: u64 = 4;
/// Envoy's defaults.
const RING_SIZE: u64 = 1024;
const MAGLEV_SIZE: u64 = 65_537;

/// Each thread has a VM for each script. They are outside of Envoy's heap, so its overload manager does not see them.
const LUA_VM_BYTES: usize = 100 << 10;
/// The end of the type URL of a Lua filter, and the tag of the value that follows it.
const LUA_FILTER: &[u8] = b".lua.v3.Lua\x12";
/// The size of an encoded listener is that with so many worker threads.
pub(crate) const USUAL_WORKERS: usize = 4;

/// A connection needs about 35 KiB. It was seen to keep this much if the server does not finish its handshake.
const HEALTH_CHECK_BYTES: usize = 144 << 10;
/// Envoy needs 1 MiB to parse a padded certificate, and no setting limits that. While a cluster is replaced, each endpoint has two checks.
pub(crate) const HOSTILE_HEALTH_CHECK_BYTES: usize = 2 << 20;

/// Numbers of the fields `lb_policy`, `health_checks` and `transport_socket` of a cluster.
const LB_POLICY: u32 = 6;
const HEALTH_CHECKS: u32 = 8;
const TRANSPORT_SOCKET: u32 = 24;
/// Number of both `ClusterLoadAssignment.endpoints` and `LocalityLbEndpoints.lb_endpoints`.
const ENDPOINTS: u32 = 2;

/// The hash table of an encoded cluster. The endpoints of a MeshService have one priority, and so one table.
pub(super) fn of_hash_table(cluster: &[u8]) -> usize {
    if outermost(cluster, LB_POLICY).is_empty() {
        return 0;
    }
    let cluster = Cluster::decode(cluster).unwrap_or_default();
    let localities = cluster.common_lb_config.as_ref().and_then(|config| config.locality_config_specifier.as_ref());
    let size = match &cluster.lb_config {
        // A ring grows until the smallest weight has an entry.
        Some(LbConfig::RingHashLbConfig(ring)) if matches!(localities, Some(LocalityWeightedLbConfig(_))) => {
            ring.maximum_ring_size.or(ring.minimum_ring_size)
        }
        Some(LbConfig::RingHashLbConfig(ring)) => ring.minimum_ring_size,
        Some(LbConfig::MaglevLbConfig(maglev)) => maglev.table_size,
        _ => None,
    };
    let (default_size, entry_bytes) = match cluster.lb_policy() {
        LbPolicy::RingHash => (RING_SIZE, RING_ENTRY_BYTES),
        LbPolicy::Maglev => (MAGLEV_SIZE, MAGLEV_ENTRY_BYTES),
        _ => return 0,
    };
    size.map_or(default_size, |size| size.value).saturating_mul(entry_bytes).min(u32::MAX.into()) as usize
}

/// The Lua VMs of an encoded listener in so many threads.
pub(crate) fn of_scripts(listener: &[u8], threads: usize) -> usize {
    memchr::memmem::find_iter(listener, LUA_FILTER).count() * threads * LUA_VM_BYTES
}

/// Whether the health checks of an encoded cluster receive certificates.
pub(crate) fn is_checked_with_tls(cluster: &[u8]) -> bool {
    [HEALTH_CHECKS, TRANSPORT_SOCKET].iter().all(|field| !outermost(cluster, *field).is_empty())
}

/// What an encoded cluster needs to check the health of one endpoint.
pub(crate) fn of_health_check(cluster: &[u8]) -> usize {
    if outermost(cluster, HEALTH_CHECKS).is_empty() { 0 } else { HEALTH_CHECK_BYTES }
}

/// The same for all its encoded endpoints.
pub(crate) fn of_health_checks(cluster: &[u8], endpoints: &[u8]) -> usize {
    fn items(message: &[u8]) -> impl Iterator<Item = &[u8]> {
        fields(message).filter(|field| field.number == ENDPOINTS).map(|field| &message[field.payload..field.end])
    }
    match of_health_check(cluster) {
        0 => 0,
        each => each * items(endpoints).flat_map(items).count(),
    }
}
