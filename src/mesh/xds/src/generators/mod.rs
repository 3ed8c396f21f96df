//! Generators: they make the resources of a proxy before policies edit them. Each is a function of plain
//! inputs, so that results can be shared between proxies.

pub mod admin;
pub(crate) mod authorization;
pub mod dataplane;
pub mod direct_access;
pub mod dns;
pub mod dynamic_config;
pub mod envoy_builders;
pub mod external_service;
pub mod external_tls;
pub mod gateway;
pub mod identity;
pub mod inbound;
pub mod internal_addresses;
pub mod outbound;
pub mod tls;
pub mod transparent_proxy;
pub mod zone_proxy;

#[cfg(test)]
mod tests;
