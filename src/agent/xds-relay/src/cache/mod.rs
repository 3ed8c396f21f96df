//! The last configuration of the proxy on disk, from which it starts when no control plane answers.
//!
//! ```text
//! messages of ADS -> recorder -> writer -> file -> startup -> replay -> Envoy
//! ```
//!
//! Resources are opaque, so a new resource type needs no change here.

mod file;
mod origin;
mod recorder;
mod replay;
mod startup;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use file::DIRECTORY;

pub(crate) use recorder::ConfigRecorder;
pub(crate) use startup::CacheUse;
pub use startup::{CacheSettings, ConfigCache};
pub(crate) use writer::CacheUpdates;
