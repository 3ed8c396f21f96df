//! The start of a proxy: the bootstrap request of `kuma-dp`, the Envoy bootstrap, and the node metadata
//! that Envoy then sends on every stream.

mod feature;
mod generate;
mod metadata;
mod params;
mod request;
mod socket_path;
mod static_clusters;
mod stats_tags;
mod transparent_proxy;
mod version;

pub use feature::Feature;
pub use generate::generate;
pub use metadata::{MetadataError, OtelEnvInventory, OtelSignalEnv, ProxyMetadata};
pub use params::{BootstrapDataplane, BootstrapParams};
pub use request::{BootstrapRequest, MetricsResources, ProxyResources, SpireResources};
pub use transparent_proxy::{Redirect, RedirectPort, RedirectedFamilies, TransparentProxyConfig, Vnet};
pub use version::{ProxyVersion, ReportedEnvoy, ReportedKumaDp, is_compatible};
