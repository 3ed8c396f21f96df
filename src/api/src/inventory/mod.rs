//! Services and proxies with their health, the neighbors of a service, and the search.

pub(crate) mod in_zone;
mod neighbors;
mod page;
mod proxies;
mod proxy_health;
pub(crate) mod routes;
mod search;
pub(crate) mod selection;
mod services;
