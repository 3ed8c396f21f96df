//! Envoy: found, asked for its version, run, watched, stopped.

pub(crate) mod admin;
pub(crate) mod binary;
pub(crate) mod connection_limit;
mod environment;
mod log;
pub(crate) mod process;
pub(crate) mod workers;
