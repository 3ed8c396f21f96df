//! The endpoints for join tokens, members and revocation. The crate `join-server` makes their decisions.

pub(crate) mod generate;
pub(crate) mod list;
mod members;
pub(crate) mod revoke;

pub use members::{readmit_members, router};
