//! The tables that list things. Each subject has one, so `get` and `inspect` show the same state under all its names.

mod gateways;
mod listing;
pub(super) mod policies;
pub(super) mod proxies;
pub(super) mod query;
pub(super) mod resources;
pub(super) mod services;
pub(super) mod zones;

pub(super) use listing::list_table;
