//! Envoy: found, asked for its version, run, watched, stopped.

pub(crate) mod admin;
pub(crate) mod binary;
pub(crate) mod connection_limit;
pub(crate) mod connections;
mod environment;
pub(crate) mod heap;
mod log;
pub(crate) mod process;
pub(crate) mod replica;
pub(crate) mod source_address;
pub(crate) mod stream_status;
pub(crate) mod workers;
