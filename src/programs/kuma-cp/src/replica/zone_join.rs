//! `kuma-cp join`: makes this control plane a zone of a global one, after the store is open and before anything else runs.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use background::Backoff;
use join_client::{JoinError, JoinToken};
use model::registry::{MESH, ZONE};
use settings::keys::{self, ZONE_GLOBAL_ADDRESS, ZONE_NAME};
use store::{CommitError, State, Store, Txn};
use zones::zone::ZoneMembership;

use crate::settings::{GroupSettings, Mode, Settings, StoreSettings};

const IS_GLOBAL: &str =
    "this is a global control plane: run `kuma-cp join` on the machine of the zone, without mode: global";

/// The join token in the settings, if there is one.
///
/// # Errors
/// If it is damaged or not for a zone, or the store could not keep its result.
pub(super) fn token(settings: &Settings) -> Result<Option<JoinToken>> {
    let text = settings.tree.get(keys::ZONE_JOIN_TOKEN);
    if text.is_empty() {
        return Ok(None);
    }
    // A Secret of Kubernetes may hold the whole line that `kumactl` has printed.
    let token: JoinToken = text.trim().trim_start_matches("kuma-cp join ").parse()?;
    let Some(zone) = token.grant.zone() else { bail!(JoinError::WrongKind(token.grant)) };
    ensure!(
        !matches!(settings.store, StoreSettings::Memory),
        "store.type: a zone with the memory store would lose its credentials at the next restart. Use raft, or a zone token"
    );
    // A new group would store these settings.
    check_configuration(settings, zone)?;
    Ok(Some(token))
}

/// Joins, unless this zone has used the token before. Returns the settings to run with.
///
/// # Errors
/// If the token contradicts the zone, or is refused. The zone is then unchanged, and the command can be repeated.
pub(super) async fn apply(
    store: &dyn Store,
    settings: Arc<Settings>,
    token: Option<&JoinToken>,
) -> Result<Arc<Settings>> {
    if let Some(token) = token {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(15)).with_jitter(0.5, 1.0);
        while let Err(error) = Box::pin(join(store, &settings, token)).await {
            let is_transient = error.is::<store::ReadError>()
                || matches!(error.downcast_ref(), Some(CommitError::Unavailable(_) | CommitError::Unknown));
            if has_group(&settings) || !is_transient {
                return Err(error);
            }
            tracing::warn!(error = %error.root_cause(), "could not store the credentials of the zone, will retry");
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }
    let state = store.snapshot();
    let values = match ZoneMembership::read(&state) {
        None => return Ok(settings),
        Some(_) if has_group(&settings) => GroupSettings::read(&state)?,
        Some(stored) => with_membership(GroupSettings::default(), &stored, &settings),
    };
    Ok(Arc::new(values.applied_to(&settings.tree)?))
}

async fn join(store: &dyn Store, settings: &Settings, token: &JoinToken) -> Result<()> {
    let mut state = store.snapshot();
    loop {
        let stored = ZoneMembership::read(&state);
        if stored.as_ref().is_some_and(|stored| stored.used_join_tokens.contains(&token.id())) {
            return Ok(());
        }
        check_store(settings, &state, token.grant.zone().unwrap_or_default())?;
        let txn = match stored {
            None => ZoneMembership::generate().put(Txn::new(), &state)?,
            Some(stored) => redeem(settings, &state, token, stored).await?,
        };
        match store.commit(txn).await {
            // After a conflict, another replica has done this step.
            Ok(_) | Err(CommitError::Guard(_)) => state = store.caught_up().await?,
            Err(error) => return Err(error).context("could not store the credentials, run the same command again"),
        }
    }
}

async fn redeem(settings: &Settings, state: &State, token: &JoinToken, mut stored: ZoneMembership) -> Result<Txn> {
    let meshes = state.list_kind(MESH).map(|mesh| mesh.key.name.to_string()).collect();
    let membership = join_client::join_zone(token, meshes, &stored.secret).await?;
    stored.used_join_tokens.insert(token.id());
    stored.global_address = membership.urls("grpcs");
    tracing::info!(zone = membership.name, global = stored.global_address, "joined the global control plane");
    stored.membership = Some(membership);
    let mut txn = Txn::new();
    if has_group(settings) {
        let group = with_membership(GroupSettings::read(state)?, &stored, settings);
        group.applied_to(&settings.tree)?;
        txn = group.txn(state)?;
    }
    Ok(stored.put(txn, state)?)
}

fn has_group(settings: &Settings) -> bool {
    matches!(settings.store, StoreSettings::Raft { .. })
}

/// Adds the name and the address that the zone has joined with, unless they are configured.
fn with_membership(mut values: GroupSettings, stored: &ZoneMembership, settings: &Settings) -> GroupSettings {
    let Some(membership) = &stored.membership else { return values };
    for (path, value) in [(ZONE_NAME.path(), &membership.name), (ZONE_GLOBAL_ADDRESS.path(), &stored.global_address)] {
        if !settings.tree.is_configured(path) {
            values.0.insert(path.to_owned(), value.as_str().into());
        }
    }
    values
}

/// Refuses settings that would override the result of joining.
fn check_configuration(settings: &Settings, zone: &str) -> Result<()> {
    let tree = &settings.tree;
    let Mode::Zone { name, .. } = &settings.mode else { bail!(IS_GLOBAL) };
    ensure!(
        name == zone || !tree.is_configured(ZONE_NAME.path()),
        "{ZONE_NAME} is {name:?}, but the join token is for zone {zone:?}: remove the setting, or use another token"
    );
    for path in [keys::ZONE_KDS_AUTH_TOKEN_PATH, keys::ZONE_KDS_AUTH_TOKEN_INLINE] {
        ensure!(tree.get(path).is_empty(), "{path}: remove this setting, because a zone that joins gets its own token");
    }
    ensure!(
        !tree.is_configured(ZONE_GLOBAL_ADDRESS.path()) || tree.get(ZONE_GLOBAL_ADDRESS).starts_with("grpcs://"),
        "{ZONE_GLOBAL_ADDRESS}: remove this setting, because the join token has the address"
    );
    Ok(())
}

/// Refuses a join that would rename the zone.
fn check_store(settings: &Settings, state: &State, zone: &str) -> Result<()> {
    let Mode::Zone { name, .. } = &settings.mode else { bail!(IS_GLOBAL) };
    let mut names = state.list_kind(ZONE).map(|own| &*own.key.name);
    let Some(former) = names.find(|own| name != zone && *own != zone) else { return Ok(()) };
    let rename = if has_group(settings) {
        format!("start with an empty store.raft.dataDir, or first run `kumactl raft set --restart {ZONE_NAME}={zone}`")
    } else {
        format!("or set {ZONE_NAME} to rename the zone")
    };
    bail!(
        "this control plane has run as zone {former:?}, but the join token is for zone {zone:?}, and another name changes \
         all SPIFFE IDs. Use a token for {former:?}, {rename}"
    )
}
