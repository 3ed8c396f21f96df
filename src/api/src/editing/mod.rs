//! What a client needs to find and edit a resource: the states of policies, manifests, and schemas.

mod manifest;
mod policy_list;
mod policy_state;
pub(crate) mod routes;
