//! The time after a restore in which a control plane listens, but tells running proxies and other control planes nothing.
//!
//! They know newer endpoints than the restored store. So it first learns again which instances run, and what the other control
//! planes have. The period lasts as long as a Config exists, which the controllers delete.

use model::Key;
use model::kinds::config::{Record, RecordFormat};
use model::registry::CONFIG;

use crate::{KindFilter, State, Store};

/// Why the stored endpoints may be outdated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReconnectPeriod {
    /// The store was created from a backup.
    AfterRestore,
    /// Nothing was written for a long time. The disk or database may have been restored, which leaves no other sign.
    AfterOutage,
}

impl ReconnectPeriod {
    /// The record that exists during a period.
    pub const RECORD: Record<Self, Self> = Record::fixed("kuma-reconnect-period");

    /// The key of [`Self::RECORD`].
    pub fn key() -> Key {
        Self::RECORD.key()
    }

    /// The current period, if there is one.
    pub fn find(state: &State) -> Option<Self> {
        state.record(&Self::RECORD)
    }

    /// Waits until there is no period, or the store has stopped.
    pub async fn wait_for_end(store: &dyn Store) {
        let mut changes = store.watch(None, KindFilter::Only(vec![CONFIG]));
        while Self::find(&store.snapshot()).is_some() && changes.next().await.is_some() {}
    }
}

impl RecordFormat<Self> for ReconnectPeriod {
    fn encode(period: &Self) -> serde_json::Result<String> {
        let text = match period {
            Self::AfterRestore => "after-restore",
            Self::AfterOutage => "after-outage",
        };
        Ok(text.to_owned())
    }

    /// An unknown text still marks a period.
    fn decode(text: &str) -> serde_json::Result<Self> {
        Ok(if text == "after-restore" { Self::AfterRestore } else { Self::AfterOutage })
    }
}
