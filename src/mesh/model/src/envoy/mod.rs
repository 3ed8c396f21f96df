//! Texts that Envoy reads itself, as far as policies pass them on, and texts that it writes.

pub mod format;
pub mod on_demand;
pub mod placeholder;
pub mod quotes;
pub mod re2;
pub(crate) mod size;
