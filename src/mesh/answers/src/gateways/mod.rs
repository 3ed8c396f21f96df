//! The routes and instances of gateways, and the backends that deny them.

mod denials;
mod stored;
#[cfg(test)]
mod tests;

pub use denials::list_denied_routes;
pub use stored::StoredGateways;
