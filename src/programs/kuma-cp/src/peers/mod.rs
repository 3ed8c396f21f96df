//! Connects replicas that share an external store, so that each can report on the proxies of all.
//!
//! They find each other in a catalog in the store, and authenticate each other with certificates of a CA in the store.
//! Only the `Store` trait is used. Replicas of a Raft group use their own connections instead.

mod catalog;
mod client;
mod server;
mod tls;

pub(crate) use server::start;
