//! Records the connections of a zone in its ZoneInsight.

mod connection;
mod gone_instances;
mod holder;
mod open_entry;
mod writes;

pub(super) use connection::{record_connect, record_disconnect, until_replaced, update};
pub use gone_instances::{GlobalInstances, GoneInstances, LiveInstances};
pub(super) use holder::{Holder, connection_holder, has_link, is_held_elsewhere, resource_holder};
pub(super) use open_entry::OpenEntry;
pub(super) use writes::{InsightError, Missing, edit};
