//! Records the `ipam.*.cidr` ranges in the store.
//!
//! After a range has changed, proxies still listen on the old virtual addresses until they get the new ones. An endpoint at
//! such an address would lead its callers into that proxy, and give them its identity. So all replicas refuse endpoints in
//! every recorded range, and an old range is only released after a grace period.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use model::kinds::config::VIRTUAL_RANGES_RECORD;
use store::{Leadership, State, Store, Txn};

use crate::settings::Settings;

/// How long a leader keeps old ranges. Replicas restart and proxies reconnect during this time.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(15 * 60);

/// Adds the configured ranges to the recorded ones.
pub(super) fn record(txn: Txn, state: &State, settings: &Settings) -> Result<Txn> {
    let recorded = recorded(state);
    let configured = configured(settings);
    for range in recorded.difference(&configured) {
        tracing::info!(range, grace_period = ?GRACE_PERIOD, "ipam.*.cidr has changed: the old range stays reserved");
    }
    if configured.is_subset(&recorded) {
        Ok(txn)
    } else {
        Ok(txn.put_record(&VIRTUAL_RANGES_RECORD, &(&recorded | &configured))?)
    }
}

/// Waits for the grace period, and releases the old ranges. Never returns if there are none.
pub(super) async fn release_later(store: &dyn Store, settings: &Settings, leadership: Leadership) {
    if recorded(&store.snapshot()).is_subset(&configured(settings)) {
        return std::future::pending().await;
    }
    tokio::time::sleep(GRACE_PERIOD).await;
    let released = async {
        let txn = Txn::new().require_term(leadership.term);
        store.commit(txn.put_record(&VIRTUAL_RANGES_RECORD, &configured(settings))?).await?;
        anyhow::Ok(())
    };
    match released.await {
        Ok(()) => tracing::info!("released the old ranges of ipam.*.cidr"),
        Err(error) => tracing::warn!(%error, "could not release the old ranges of ipam.*.cidr, will retry"),
    }
}

pub(crate) fn recorded(state: &State) -> BTreeSet<String> {
    state.record(&VIRTUAL_RANGES_RECORD).unwrap_or_default()
}

fn configured(settings: &Settings) -> BTreeSet<String> {
    settings.virtual_ranges().iter().map(ToString::to_string).collect()
}
