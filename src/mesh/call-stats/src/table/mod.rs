//! The calls of the last hour, in the memory of a replica.

pub(crate) mod port;
pub(crate) mod query;
pub(crate) mod stage;
pub(crate) mod storage;
#[cfg(test)]
mod tests;
