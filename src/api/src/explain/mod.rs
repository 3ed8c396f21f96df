//! `_explain`: which policy set each value of a proxy, and what happens to a request.

pub(crate) mod in_zone;
pub(crate) mod routes;
