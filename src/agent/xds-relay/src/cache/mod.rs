//! The last configuration of the proxy on disk, from which it starts when no control plane answers.
//!
//! ```text
//! messages of ADS -> recorder -> writer -> file -> startup -> replay -> Envoy
//! ```
//!
//! Resources are opaque, so a new resource type needs no change here.

mod file;
mod messages;
mod origin;
mod recorder;
mod replay;
mod startup;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use file::DIRECTORY;
pub(crate) use messages::{
    CLUSTERS, DiscoveryRequest, DiscoveryResponse, ENDPOINTS, FILTERS, LISTENERS, ROUTES, RUNTIME, ResourceId,
};
pub(crate) use recorder::ConfigRecorder;
pub(crate) use startup::{CacheUse, ConfigCache};
pub(crate) use writer::CacheUpdates;
