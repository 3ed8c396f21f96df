//! The replicas of a control plane: what they ask each other, which of their proxies run a revision, and their Raft group.

mod ingress_replicas;
pub(crate) mod joining_endpoints;
pub(crate) mod propagation;
pub(crate) mod propagation_query;
pub(crate) mod propagation_total;
pub(crate) mod raft_routes;
pub mod replica_admin;
pub(crate) mod replica_question;
