//! The aggregated discovery service (ADS) over gRPC: admits each stream, and starts its dataplane actor.

mod service;
mod stream;

pub use service::AdsService;
