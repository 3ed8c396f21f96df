//! The cache that a mesh keeps from one view to the next: the encoded parts that its proxies share, and the versions that tell
//! which of them are still current.
//!
//! A view holds the cache, and `proxy_builder` fills it. This module knows neither.

mod affinity;
mod encoded_part;
mod endpoints;
mod outbounds;
mod shared_parts;
pub(crate) mod versions;

pub(crate) use affinity::Affinity;
pub(crate) use encoded_part::{AccessPart, DocumentsPart, EncodedPart, Problems};
pub(crate) use endpoints::{EdsCluster, EdsClusters, EndpointsPart};
pub(crate) use outbounds::{
    GatewayRoute, Lookups, OutboundPart, OutboundResources, RouteItem, find_variant, list_runtime_keys,
};
pub use shared_parts::Counters;
pub(crate) use shared_parts::SharedParts;
pub use versions::{EndpointsVersion, PortsVersion};
