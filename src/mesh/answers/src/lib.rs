//! Answers to the questions of operators: why is it so, and what would a write change?
//!
//! They are computed from the view and the generated configuration that proxies are served from.
//! This crate is pure: no I/O, no clock, no randomness.

pub mod access;
pub mod explain;
mod policy_field;
pub mod preview;

pub use policy_field::PolicyField;
