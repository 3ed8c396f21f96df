//! The aggregated discovery service (ADS) over gRPC.

pub(crate) mod encode;
pub(crate) mod request;
pub(crate) mod request_reader;
pub(crate) mod response_body;
mod service;
mod stream;

pub use service::AdsService;
pub(crate) use stream::{StreamCounts, unauthenticated};
