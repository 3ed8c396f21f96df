//! The keys in Envoy's runtime layer by which a control plane tells `kuma-dp` which services it may load at their first use.
//!
//! The layer is sent before all other resources of a change, so `kuma-dp` knows these keys when the resources arrive.

/// Present if `kuma-dp` may withhold services from Envoy.
pub const ENABLED_KEY: &str = "kuma.on_demand";

/// A proxy with at most this many outbounds gets them all. They cost about 15 MiB.
pub const SMALL_SCOPE_MAX: usize = 100;

/// Followed by the name of a listener or cluster that Envoy must get even if the workload does not call it.
pub const SAMPLE_PREFIX: &str = "kuma.on_demand_sample.";

/// Whether this is the name of a listener or cluster of a MeshService or MeshMultiZoneService. Only those are withheld.
pub fn is_service_in_mesh(name: &str) -> bool {
    name.starts_with("kri_msvc_") || name.starts_with("kri_mzsvc_")
}
