//! Texts that Envoy reads itself, as far as policies pass them on.

pub mod format;
pub mod re2;
pub mod size;
