//! The connections of proxies. Only the replica that has a connection knows its state, so the others ask for it.

pub(crate) mod live_insights;
pub(crate) mod load;
pub(crate) mod lost_proxies;
