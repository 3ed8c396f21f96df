//! Gateways on machines, with real Envoys and `curl`.

mod acme;
mod answers;
mod browsers;
mod certificates;
mod changes;
pub(crate) mod edge;
mod policies;
mod protection;
mod routing;
