//! Answers about the calls that proxies have reported, for one zone or for all.

pub(crate) mod callers;
mod changes;
mod check;
mod collect;
mod diagnosis;
pub(crate) mod plaintext;
pub(crate) mod report;
pub(crate) mod reporting;
