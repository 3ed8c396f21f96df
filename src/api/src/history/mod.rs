//! Who changed what: the history of the writes of users, the way back to former versions, and the audit log.

pub(crate) mod audit;
pub(crate) mod change;
pub(crate) mod list;
pub(crate) mod record;
pub(crate) mod recording;
pub(crate) mod retention;
mod rollback;
pub(crate) mod routes;
#[cfg(test)]
mod tests;
pub(crate) mod version;
