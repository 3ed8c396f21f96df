//! Keeps this replica in agreement with the [`GroupSettings`]: it takes them when it starts, and restarts when they change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use model::registry::CONFIG;
use raft::{RaftStore, StartCheck};
use settings::SettingsTree;
use status::GroupError;
use store::{CommitError, KindFilter, Store};

use crate::settings::{GroupSettings, Settings};

/// Time for all replicas to learn and store that a change is committed, and for its client to get the answer.
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// Pause before another attempt to catch up.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Keeps a replica that contradicts its group from joining and voting.
pub(super) fn start_check(tree: &SettingsTree) -> Option<StartCheck> {
    let own = tree.clone();
    let check = move |json: &str| {
        GroupSettings::parse(json).and_then(|group| group.check(&own)).map_err(|e| format!("{e:#}").into())
    };
    GroupSettings::are_configured(tree).then(|| StartCheck { config: GroupSettings::NAME, check: Arc::new(check) })
}

/// Catches up with the group, stores the values that it lacks, and returns the settings to run with.
///
/// # Errors
/// If the configuration contradicts the group.
pub(super) async fn adopt(replica: &RaftStore, tree: &SettingsTree) -> Result<Settings> {
    loop {
        catch_up(replica, tree).await?;
        let state = replica.snapshot();
        let stored = GroupSettings::read(&state)?;
        let group = stored.clone().completed(tree, &state);
        group.check(tree)?;
        let settings = group.applied_to(tree)?;
        if group != stored {
            // Stored values can only be changed on a replica that starts with them.
            settings.controllers()?;
            match replica.commit(group.txn(&state)?).await {
                Ok(_) => {}
                Err(CommitError::Guard(_)) => continue,
                Err(error) => {
                    tracing::warn!(%error, "could not store the settings of the Raft group, will retry at the next start")
                }
            }
        }
        for (setting, _) in group.differences(tree) {
            tracing::info!(
                setting,
                "the value stored in the Raft group overrides the local setting, see `kumactl raft settings`"
            );
        }
        return Ok(settings);
    }
}

/// Until it has caught up, a replica accepts the tokens that were revoked while it was down.
async fn catch_up(replica: &RaftStore, tree: &SettingsTree) -> Result<()> {
    while let Err(error) = replica.consistent().await {
        if has_unapplied_settings(replica) {
            tracing::warn!(%error, "this replica does not know the settings of its Raft group yet: waiting for a leader");
        } else if GroupSettings::read(&replica.snapshot())?.check(tree).is_ok() {
            tracing::warn!(%error, "could not catch up with the group, serving the stored state meanwhile");
            break;
        } else {
            // The start check has passed, so another replica has newer values.
            tracing::warn!(%error, "the settings of the Raft group have changed: waiting to catch up with the group");
        }
        if let Ok(reason) = tokio::time::timeout(RETRY_PAUSE, replica.failed()).await {
            bail!("the store failed: {reason}");
        }
    }
    Ok(())
}

/// Whether the log has writes, but none is known to be committed, as after a power loss in the first seconds of a group. The first
/// write has the settings. Without it, a global control plane would start as a zone.
fn has_unapplied_settings(replica: &RaftStore) -> bool {
    /// A log begins with the members of the group, and an empty entry of its first leader.
    const FIRST_WRITE_INDEX: u64 = 2;
    replica.snapshot().revision().0 == 0 && replica.status().last_log_index >= FIRST_WRITE_INDEX
}

/// Stores the changes of an operator.
pub(super) async fn change(
    replica: &RaftStore,
    tree: &SettingsTree,
    changes: &BTreeMap<String, String>,
    author: &str,
) -> Result<(), GroupError> {
    let state = replica.consistent().await.map_err(|e| GroupError::Unavailable(e.to_string()))?;
    let txn = GroupSettings::read(&state).and_then(|group| group.changed(changes, tree, &state)?.txn(&state));
    let txn = txn.map_err(|e| GroupError::Refused(format!("{e:#}")))?;
    replica.commit(txn.by(author)).await.map(drop).map_err(|e| GroupError::Unavailable(e.to_string()))
}

/// Waits until this replica must restart, because the group has other values than `running`.
pub(crate) async fn until_changed(store: &dyn Store, running: &SettingsTree) {
    let mut events = store.watch(Some(store.snapshot().revision()), KindFilter::Only(vec![CONFIG]));
    while GroupSettings::read(&store.snapshot()).is_ok_and(|group| group.differences(running).is_empty()) {
        if events.next().await.is_none() {
            // The store reports why it has stopped.
            return std::future::pending().await;
        }
    }
    tokio::time::sleep(RESTART_DELAY).await;
}
