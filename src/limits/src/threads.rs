//! Limits for work that blocks a thread.

pub(crate) mod lookups;
pub(crate) mod parsing;
pub(crate) mod pool;
