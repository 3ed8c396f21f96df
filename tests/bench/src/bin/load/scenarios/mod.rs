//! What happens to the mesh in a run, and what is measured of it.

pub(crate) mod calls;
pub(crate) mod changes;
pub(crate) mod connect;
mod probe;
pub(crate) mod replicas;
pub(crate) mod rolling;
pub(crate) mod rounds;
mod stopwatch;
mod storm;
