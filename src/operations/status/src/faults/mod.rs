//! The first collector: what is not in effect, as an [`api_types::UnappliedList`].

pub(crate) mod collect;
pub(crate) mod credentials;
pub(crate) mod gateway_denials;
pub(crate) mod gateways;
pub(crate) mod outdated_replicas;
pub(crate) mod own;
mod rollouts;
mod zone_ingresses;
