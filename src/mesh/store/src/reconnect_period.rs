//! The time after a restore in which a control plane listens, but tells running proxies and other control planes nothing.
//!
//! They know newer endpoints than the restored store. So it first learns again which instances run, and what the other control
//! planes have. The period lasts as long as a Config exists, which the controllers delete.

use model::Key;
use model::kinds::config::Config;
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
    /// The key of the Config.
    pub fn key() -> Key {
        Key::global(CONFIG, "kuma-reconnect-period")
    }

    /// The spec of the Config.
    pub fn to_config(self) -> Config {
        let config = match self {
            Self::AfterRestore => "after-restore",
            Self::AfterOutage => "after-outage",
        };
        Config { config: config.to_owned() }
    }

    /// The current period, if there is one.
    pub fn find(state: &State) -> Option<Self> {
        let stored = state.spec::<Config>(&Self::key())?;
        Some(if *stored == Self::AfterRestore.to_config() { Self::AfterRestore } else { Self::AfterOutage })
    }

    /// Waits until there is no period, or the store has stopped.
    pub async fn wait_for_end(store: &dyn Store) {
        let mut changes = store.watch(None, KindFilter::Only(vec![CONFIG]));
        while Self::find(&store.snapshot()).is_some() && changes.next().await.is_some() {}
    }
}
