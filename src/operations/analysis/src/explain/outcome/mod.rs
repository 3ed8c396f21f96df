//! Only whether calls fail, for many callers at once.
//!
//! The steps are those of an explanation. What does not depend on the identity of the caller is read once.

mod backend;
mod gateway;
mod routing;
mod samples;

pub(crate) use backend::Backend;
pub(crate) use gateway::compare_gateway;
pub(crate) use routing::{Action, Routing, Share, explain_missing_listener};
