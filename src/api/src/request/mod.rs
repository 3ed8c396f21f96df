//! What a handler receives: the user, the parameters and the body.

pub(crate) mod auth;
pub(crate) mod body;
pub(crate) mod call;
pub(crate) mod filters;
pub(crate) mod question_timeout;
pub(crate) mod queues;
pub(crate) mod routes;
