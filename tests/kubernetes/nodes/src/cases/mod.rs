//! The cases, one file for each topic.

mod lifecycle;
mod list;
mod workloads;

pub(crate) use list::CASES;
