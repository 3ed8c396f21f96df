//! How Go reads texts, where a client notices the difference.

pub mod boolean;
pub mod json;
