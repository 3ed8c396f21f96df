//! Services, proxies and gateways with their health, the neighbors of a service, and the search.

mod call_problems;
mod gateways;
mod neighbors;
mod page;
mod proxies;
pub(crate) mod routes;
mod search;
pub(crate) mod selection;
mod services;
