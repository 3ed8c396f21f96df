//! Answers to the questions of operators: why is it so, and what would a write change?
//!
//! They are computed from the view and the generated configuration that proxies are served from.
//! This crate is pure: no I/O, no clock, no randomness.

pub mod access;
mod callers;
pub mod explain;
mod json;
pub mod neighbors;
mod policy_field;
pub mod preview;
pub mod search;
pub mod traffic;

pub use policy_field::{PolicyField, namespaced_name};
