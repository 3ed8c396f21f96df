//! The discovery service as a proxy sees it: real gRPC streams over loopback, the memory store behind.

#![allow(clippy::unwrap_used, clippy::type_complexity, reason = "a test that cannot go on fails")]

mod addresses;
mod admission;
mod grants;
mod health;
mod identity;
mod ingress_replica;
mod join_labels;
mod outages;
mod own_dataplane;
mod propagation;
mod rejections;
mod sources;
mod streams;
mod verify;
mod world;
