//! The settings of a control plane, parsed once into checked types.

mod client_limits;
mod components;
mod from_tree;
mod group;
mod load;
mod postgres;
mod tls;
mod typed;
mod validate;

pub(crate) use client_limits::ClientLimits;
pub(crate) use group::GroupSettings;
pub(crate) use load::{Loaded, checked, load};
pub(crate) use postgres::postgres;
pub(crate) use tls::TlsSection;
pub(crate) use typed::{Listener, MadsSettings, Mode, Settings, StoreSettings, ZoneServerSettings};

#[cfg(test)]
mod tests;
