//! What happens to the mesh in a run, and what is measured of it.

pub(crate) mod churn;
pub(crate) mod rounds;
pub(crate) mod storm;
