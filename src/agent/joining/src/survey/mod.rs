//! What `join` finds on a machine before it redirects any traffic.

mod host;
pub(super) mod resolver;
pub(super) mod ssh;

pub(super) use host::{HostSurvey, check_user_is_unused};
