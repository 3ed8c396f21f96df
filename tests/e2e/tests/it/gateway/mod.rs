//! Gateways on machines, with real Envoys and `curl`.

mod acme;
mod answers;
mod browsers;
mod certificates;
mod changes;
mod differential;
pub(crate) mod edge;
mod from_nginx;
mod load;
mod policies;
mod protection;
mod routing;
