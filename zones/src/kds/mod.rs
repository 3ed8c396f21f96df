//! KDS (Kuma Discovery Service), the protocol between Kuma's control planes: delta xDS with Kuma's resources. It is used when
//! the other side runs Kuma. The messages are defined in `kds.proto` of the crate `wire`.
//!
//! On each stream, the `publisher` sends resources and the `subscriber` requests them. Both are state machines without I/O. The
//! module `stream` connects them to a store and the network.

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
