//! Gateways on machines, with real Envoys and `curl`.

mod acme;
mod answers;
mod certificates;
mod changes;
pub(crate) mod edge;
mod policies;
mod routing;
