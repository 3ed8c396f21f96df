//! The commands, one file each.

pub(crate) mod backup;
pub(crate) mod check;
pub(crate) mod config;
pub(crate) mod convert;
pub(crate) mod drain;
pub(crate) mod explain;
pub(crate) mod export;
pub(crate) mod generate;
pub(crate) mod get;
pub(crate) mod inspect;
pub(crate) mod joining;
mod lists;
pub(crate) mod raft;
pub(crate) mod rollout;
pub(crate) mod rotate;
pub(crate) mod top;
pub(crate) mod unfinished;
pub(crate) mod wait;
pub(crate) mod write;
