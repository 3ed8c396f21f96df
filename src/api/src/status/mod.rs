//! Whether resources are in effect, and the state of replicas, zones and credentials. The crate `status` has the answers.

pub(crate) mod check;
pub(crate) mod drains;
pub(crate) mod propagation;
pub(crate) mod routes;
