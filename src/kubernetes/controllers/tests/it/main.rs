//! The controllers against a real API server, with Pods and endpoints written by hand. Skipped without one.
#![allow(clippy::unwrap_used, reason = "a test that unwraps nothing fails, as it should")]

mod gateway_api;
mod gateways;
mod http_routes;
mod nodes;
mod pods;
mod port_names;
mod refusals;
mod running;
