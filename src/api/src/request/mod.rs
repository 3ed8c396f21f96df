//! What a handler receives: the user, the parameters and the body.

pub(crate) mod audit;
pub(crate) mod auth;
mod authorization;
pub(crate) mod body;
pub(crate) mod call;
pub(crate) mod commit;
pub(crate) mod filters;
pub(crate) mod needs;
pub(crate) mod paging;
pub(crate) mod routes;
