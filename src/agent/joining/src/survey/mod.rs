//! Examines a machine before `join` redirects any traffic.

mod host;
pub(crate) mod resolver;

pub(crate) use host::{HostSurvey, check_user_is_unused};
