//! Tests of the replicated store through its public API.
#![allow(clippy::unwrap_used, reason = "a test that unwraps nothing fails, as it should")]

mod authority;
mod disaster;
mod fixture;
mod group;
mod key_file;
mod members;
mod one_way_partition;
mod restart;
mod single_replica;
mod slow_connections;
mod stolen_ca_key;
