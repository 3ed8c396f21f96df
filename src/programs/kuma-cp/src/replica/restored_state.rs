//! Prepares a state that is older than what proxies and zones know.

use std::time::Duration;

use anyhow::Result;
use identity::token::KeyRing;
use model::kinds::config::{Record, TextFormat};
use model::kinds::dataplane::{Presence, registering_token};
use model::kinds::secret::ADMIN_USER_TOKEN;
use model::registry::{CONFIG, DATAPLANE, DATAPLANE_INSIGHT, GLOBAL_SECRET};
use model::{Key, Timestamp};
use store::{ReconnectPeriod, State, Store, Txn};
use zones::link::Position;

/// After a shorter time without writes, a start counts as an ordinary restart.
const OUTAGE_MIN: Duration = Duration::from_mins(5);

/// The Config that the leader rewrites while proxies are served, to show that the store is in use.
const HEARTBEAT: Record<Timestamp, TextFormat> = Record::fixed("kuma-store-heartbeat");
const HEARTBEAT_INTERVAL: Duration = Duration::from_mins(1);

/// The transaction that starts a period.
pub(super) fn start_period(period: ReconnectPeriod) -> Result<Txn> {
    Ok(Txn::new().put_record(&ReconnectPeriod::RECORD, &period)?)
}

/// Starts a period if the store is outdated. Call it before proxies are served. Without a quorum they are served at once.
pub(crate) async fn detect_outage(store: &dyn Store, idle_timeout: Duration) -> Result<()> {
    let is_outdated = |state: &State| is_outdated(state, idle_timeout.max(OUTAGE_MIN), clock::now());
    // This replica may only be behind its group.
    if is_outdated(&store.snapshot()) && store.caught_up().await.is_ok_and(|state| is_outdated(&state)) {
        match store.commit(start_period(ReconnectPeriod::AfterOutage)?).await {
            Ok(_) => tracing::info!("the stored endpoints may be outdated: waiting for proxies to reconnect"),
            Err(error) => tracing::warn!(%error, "the stored endpoints may be outdated"),
        }
    }
    Ok(())
}

/// Writes the heartbeat that [`detect_outage`] reads, unless an insight was written recently. Runs on the leader, and never returns.
pub(crate) async fn write_heartbeats(store: &dyn Store) {
    loop {
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        if is_outdated(&store.snapshot(), HEARTBEAT_INTERVAL, clock::now())
            && let Ok(txn) = Txn::new().put_record(&HEARTBEAT, &clock::now())
            && let Err(error) = store.commit(txn).await
        {
            tracing::debug!(%error, "could not write the heartbeat of the store");
        }
    }
}

/// Whether proxies count as serving, although neither an insight nor the heartbeat was written within the timeout.
fn is_outdated(state: &State, timeout: Duration, now: Timestamp) -> bool {
    let written = state.list_kind(DATAPLANE_INSIGHT).chain(state.get(&HEARTBEAT.key()));
    let heartbeat = written.map(|resource| resource.meta.modification_time).max();
    heartbeat.is_some_and(|time| Duration::try_from(now.duration_since(time)).is_ok_and(|age| age > timeout))
        && state.list_kind(DATAPLANE).any(|dataplane| Presence::from_dataplane(dataplane) == Presence::Serving)
        && ReconnectPeriod::find(state).is_none()
}

/// Adds the deletion of what makes user tokens and join tokens valid. The control plane generates a new key for user tokens.
pub(super) fn revoke_user_and_join_tokens(txn: Txn, state: &State) -> Txn {
    let keys = state.iter().map(|resource| &resource.key);
    keys.filter(|key| admits_users(key) || join_server::is_join_token_key(key)).cloned().fold(txn, Txn::delete)
}

/// Adds the deletion of all signing keys, join tokens and members, and of the Dataplanes that tokens have registered. The control
/// plane generates new keys.
pub(super) fn revoke_all_tokens(txn: Txn, state: &State) -> Txn {
    let is_credential = |key: &Key| {
        [KeyRing::Zone, KeyRing::dataplane(&key.mesh)].iter().any(|ring| ring.has(key))
            || join_server::belongs_to_joining(key)
            || admits_users(key)
    };
    let revoked = state.iter().filter(|it| is_credential(&it.key) || registering_token(it).is_some());
    revoked.map(|resource| resource.key.clone()).fold(txn, Txn::delete)
}

fn admits_users(key: &Key) -> bool {
    KeyRing::User.has(key) || *key == Key::global(GLOBAL_SECRET, ADMIN_USER_TOKEN)
}

/// Adds what a state needs that has lost its Secrets.
pub(super) fn forget_secrets(txn: Txn, state: &State) -> Txn {
    // Without a position, the other control planes send everything again, including their Secrets.
    let keys = state.list_kind(CONFIG).map(|resource| &resource.key);
    let outdated = keys.filter(|key| Position::is_key(key) || status::control_plane_ca::is_key(key));
    outdated.cloned().fold(revoke_all_tokens(txn, state), Txn::delete)
}

#[cfg(test)]
mod tests {
    use model::{Labels, Spec};
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_long_silence_of_serving_proxies_is_an_outage() {
        for (presence, age_s, expected) in
            [("Serving", 301, true), ("Serving", 299, false), ("Serving", -7200, false), ("Pending", 301, false)]
        {
            let mut txn = Txn::new();
            for kind in [DATAPLANE, DATAPLANE_INSIGHT] {
                txn = txn.put(Key::new(kind, "m", "web"), Labels::new(), Spec::from_typed(json!({})).unwrap());
            }
            let status = (DATAPLANE.codec.restore_status)(&json!({"presence": presence}).to_string()).unwrap();
            let mut state = State::new();
            state.apply(&txn.put_status(Key::new(DATAPLANE, "m", "web"), status), Timestamp::UNIX_EPOCH, 1).unwrap();
            let now = Timestamp::from_second(age_s).unwrap();
            assert_eq!(is_outdated(&state, OUTAGE_MIN, now), expected, "{presence} {age_s}");
            state.apply(&Txn::new().put_record(&HEARTBEAT, &now).unwrap(), now, 1).unwrap();
            assert!(!is_outdated(&state, OUTAGE_MIN, now), "{presence} {age_s}");
        }
    }
}
