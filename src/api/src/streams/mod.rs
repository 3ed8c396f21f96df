//! Responses that do not end, as server-sent events: watches of lists, and the live stream of the web interface.
//!
//! A stream has no queue. It keeps a revision, and reads the recent changes of the store when its client can take more.

pub(crate) mod live;
mod subscription;
pub(crate) mod watch;
