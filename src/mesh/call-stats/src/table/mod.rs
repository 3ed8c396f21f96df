//! The calls of the last hour, in the memory of a replica, and the totals of the last day.

pub(crate) mod archive;
pub(crate) mod port;
pub(crate) mod query;
pub(crate) mod stage;
pub(crate) mod storage;
#[cfg(test)]
mod tests;
