//! What happens to the mesh in a run, and what is measured of it.

pub(crate) mod calls;
pub(crate) mod changes;
pub(crate) mod connect;
pub(crate) mod rolling;
pub(crate) mod rounds;
mod stopwatch;
