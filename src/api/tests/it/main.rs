//! The API as its clients see it: requests, responses, and the content of the store.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod access;
mod admin;
mod apply;
mod input;
mod issued_tokens;
mod joining;
mod mesh_ca;
mod mesh_deletion;
mod mesh_mode;
mod negotiation;
mod preview;
mod races;
mod raft_routes;
mod reading;
mod reference;
mod request_rules;
mod revoked_tokens;
mod revoked_users;
mod server;
mod streams;
mod updates;
mod vault;
mod writing;
mod zones;
