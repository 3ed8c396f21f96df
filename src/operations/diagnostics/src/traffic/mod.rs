//! Answers about the calls that proxies have reported, for one zone or for all.

pub(crate) mod cache;
pub(crate) mod callers;
pub(crate) mod changes;
mod check;
pub(crate) mod collect;
mod diagnosis;
pub(crate) mod plaintext;
pub(crate) mod remedies;
pub(crate) mod report;
pub(crate) mod reporting;
