//! KDS, the protocol between Kuma's control planes: delta xDS with Kuma's resources. See `src/network/wire/proto/kds.proto`.
//!
//! Each stream has a side with the resources (`publisher`) and one that wants them (`subscriber`). Both are pure;
//! `stream` connects them with a store and the network.

mod admin;
mod codec;
mod first_response;
mod node;
mod publisher;
mod stream;
mod subscriber;
mod view;

pub(crate) use admin::{AdminAnswer, AdminRequest, AdminResponse, AdminStream};
pub(crate) use node::{HASH_SUFFIX, MULTI_ZONE_GENERATORS, NodeMetadata, PRODUCER_POLICIES};
pub(crate) use publisher::{Answered, Publisher};
pub(crate) use stream::{Exchanged, QUEUE_LEN_MAX, StreamEnd, publish, send, subscribe};
pub(crate) use subscriber::Subscriber;

#[cfg(test)]
mod tests;
