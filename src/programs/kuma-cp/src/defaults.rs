//! Creates the default resources when this replica becomes the leader: keys, certificate authorities, the
//! zone, the default mesh, hostname generators, the admin token and the cluster id.
//!
//! All missing resources are written in one transaction. It fails if one of them was created meanwhile.

mod keys;
mod missing;
mod policy_upgrade;
mod virtual_ranges;

pub(crate) use keys::Keys;
pub(crate) use virtual_ranges::recorded as recorded_ranges;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use model::Key;
use model::registry::ZONE;
use store::{KindFilter, Leadership, Put, State, Store, Txn};

use crate::readiness::Part;
use crate::settings::{GroupSettings, Mode, Settings};

/// Pause before a retry.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Creates the missing default resources, and later releases old virtual ranges. Run it on the leader. Never returns.
///
/// `ready` is set when the resources exist. Keys from `ahead` are used first.
pub(crate) async fn run(
    store: &Arc<dyn Store>,
    settings: &Arc<Settings>,
    ahead: &Arc<Keys>,
    leadership: Leadership,
    ready: &Part,
) {
    let created = loop {
        match ensure(store, settings, ahead, leadership, ready).await {
            Ok(created) => break created,
            Err(error) => {
                tracing::warn!(error = format!("{error:#}"), "could not create default resources, will retry")
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    };
    tracing::info!(created, term = leadership.term, "default resources exist");
    loop {
        virtual_ranges::release_later(&**store, settings, leadership).await;
    }
}

/// Sets `ready` once this replica is a follower that has received the first resources.
pub(crate) async fn await_from_leader(store: Arc<dyn Store>, ready: Part) {
    let precedes_defaults = |key: &Key| *key == GroupSettings::RECORD.key() || status::control_plane_ca::is_key(key);
    let mut changes = store.watch(None, KindFilter::All);
    while store.snapshot().iter().all(|stored| precedes_defaults(&stored.key)) {
        if changes.next().await.is_none() {
            return;
        }
    }
    drop(changes);
    if store.leadership().wait_for(|now| !now.leads).await.is_ok() {
        ready.set(true);
    }
}

/// Writes the missing resources and returns their number. `ready` is set as soon as those exist that are
/// needed at once.
async fn ensure(
    store: &Arc<dyn Store>,
    settings: &Arc<Settings>,
    ahead: &Arc<Keys>,
    leadership: Leadership,
    ready: &Part,
) -> Result<usize> {
    let txn = || Txn::new().require_term(leadership.term);
    let former = other_zones(&store.snapshot(), &settings.mode);
    former
        .iter()
        .for_each(|zone| tracing::info!(%zone, "this zone was renamed: deleting the Zone with its previous name"));
    for deletions in txn().delete_in_chunks(&former) {
        store.commit(deletions).await?;
    }
    let with_ranges = virtual_ranges::record(txn(), &store.snapshot(), settings)?;
    let needed = write(store, settings, ahead, with_ranges, missing::build_required).await?;
    ready.set(true);
    policy_upgrade::run(&**store, settings, leadership.term).await?;
    Ok(needed + write(store, settings, ahead, txn(), missing::build_deferred).await?)
}

/// Adds the missing resources to a transaction, commits it and returns their number.
async fn write(
    store: &Arc<dyn Store>,
    settings: &Arc<Settings>,
    ahead: &Arc<Keys>,
    mut txn: Txn,
    missing: fn(&State, &Settings, &Arc<Keys>) -> Result<Vec<Put>>,
) -> Result<usize> {
    let state = store.snapshot();
    let settings = Arc::clone(settings);
    let ahead = Arc::clone(ahead);
    // Generating an RSA key takes most of a second.
    let puts = tokio::task::spawn_blocking(move || missing(&state, &settings, &ahead)).await??;
    if puts.is_empty() && txn.is_empty() {
        return Ok(0);
    }
    let count = puts.len();
    for put in puts {
        txn = txn.require_absent(put.key.clone()).put_with(put);
    }
    store.commit(txn).await?;
    Ok(count)
}

/// Zones other than the own one in a zone control plane: the zone was renamed.
fn other_zones(state: &State, mode: &Mode) -> Vec<Key> {
    match mode {
        Mode::Global => Vec::new(),
        Mode::Zone { name, .. } => {
            state.list_kind(ZONE).map(|zone| zone.key.clone()).filter(|key| *key.name != **name).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use model::registry::{GLOBAL_SECRET, HOSTNAME_GENERATOR, MESH, MESH_TIMEOUT, SECRET};
    use store::MemoryStore;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::settings::load;

    async fn ensured(variables: &'static [(&'static str, &'static str)]) -> (Arc<dyn Store>, Arc<Settings>) {
        let variable = |name: &str| variables.iter().find(|(n, _)| *n == name).map(|(_, v)| (*v).to_owned());
        let settings = Arc::new(load(None, &variable).unwrap().settings);
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        ensure(&store, &settings, &Arc::default(), Leadership { term: 1, leads: true }, &part()).await.unwrap();
        (store, settings)
    }

    fn part() -> Part {
        crate::readiness::Readiness::default().register("default resources")
    }

    fn names(state: &State, kind: model::Kind) -> BTreeSet<String> {
        state.list_kind(kind).map(|r| r.key.name.to_string()).collect()
    }

    #[tokio::test]
    async fn a_zone_of_its_own_starts_with_all_that_it_needs() {
        let (store, settings) = ensured(&[]).await;
        let state = store.snapshot();
        assert_eq!(names(&state, MESH), ["default".to_owned()].into());
        assert_eq!(names(&state, ZONE), ["default".to_owned()].into());
        assert_eq!(names(&state, SECRET), ["dataplane-token-signing-key-default-1".to_owned()].into());
        assert_eq!(
            names(&state, GLOBAL_SECRET),
            [
                "admin-user-token",
                "envoy-admin-ca",
                "inter-cp-ca",
                "user-token-signing-key-1",
                "zone-token-signing-key-1"
            ]
            .map(str::to_owned)
            .into()
        );
        assert_eq!(state.count(MESH_TIMEOUT), 2);
        assert_eq!(state.count(HOSTNAME_GENERATOR), 2);
        let again =
            ensure(&store, &settings, &Arc::default(), Leadership { term: 1, leads: true }, &part()).await.unwrap();
        assert_eq!(again, 0, "nothing is created twice");
    }

    #[tokio::test]
    async fn only_a_new_store_is_closed_to_tokens_in_plaintext() {
        let (store, settings) = ensured(&[]).await;
        let marker = crate::plaintext_tokens::MARKER.key();
        let state = store.snapshot();
        assert!(state.get(&marker).is_some());
        let of_earlier_release = state.iter().filter(|it| it.key != marker).map(|it| model::Resource::clone(it));
        let upgraded = State::restore(state.revision(), of_earlier_release);
        let made = missing::build_required(&upgraded, &settings, &Arc::default()).unwrap();
        assert!(made.iter().all(|put| put.key != marker));
    }

    #[tokio::test]
    async fn a_federated_zone_waits_for_meshes_from_global() {
        let (store, _) = ensured(&[("KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS", "grpcs://global:5685")]).await;
        let state = store.snapshot();
        assert_eq!(state.count(MESH), 0);
        assert!(!names(&state, GLOBAL_SECRET).contains("zone-token-signing-key-1"));
        assert!(names(&state, GLOBAL_SECRET).contains("user-token-signing-key-1"));
    }

    #[tokio::test]
    async fn global_has_no_zone_and_no_envoy_authority() {
        let (store, _) = ensured(&[("KUMA_MODE", "global")]).await;
        let state = store.snapshot();
        assert_eq!((state.count(ZONE), state.count(MESH), state.count(HOSTNAME_GENERATOR)), (0, 1, 5));
        assert!(!names(&state, GLOBAL_SECRET).contains("envoy-admin-ca"));
    }

    #[test]
    fn a_global_control_plane_that_is_ready_can_make_tokens_for_zones() {
        let variable = |name: &str| (name == "KUMA_MODE").then(|| "global".to_owned());
        let settings = load(None, &variable).unwrap().settings;
        let made = missing::build_required(&State::default(), &settings, &Arc::default()).unwrap();
        assert!(made.iter().any(|put| *put.key.name == *"zone-token-signing-key-1"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_virtual_range_stays_reserved_for_a_grace_period() {
        let (store, _) = ensured(&[]).await;
        let variable = |name: &str| (name == "KUMA_IPAM_MESH_SERVICE_CIDR").then(|| "244.0.0.0/8".to_owned());
        let settings = Arc::new(load(None, &variable).unwrap().settings);
        let leadership = Leadership { term: 1, leads: true };
        let reserved =
            || ["241.0.0.0/8", "244.0.0.0/8"].map(|range| virtual_ranges::recorded(&store.snapshot()).contains(range));
        ensure(&store, &settings, &Arc::default(), leadership, &part()).await.unwrap();
        assert_eq!(reserved(), [true, true]);
        let start = tokio::time::Instant::now();
        virtual_ranges::release_later(&*store, &settings, leadership).await;
        assert!(start.elapsed() >= virtual_ranges::GRACE_PERIOD);
        assert_eq!(reserved(), [false, true]);
    }

    #[tokio::test]
    async fn a_renamed_zone_forgets_its_former_name() {
        let (store, _) = ensured(&[]).await;
        let variable = |name: &str| (name == "KUMA_MULTIZONE_ZONE_NAME").then(|| "east".to_owned());
        let settings = Arc::new(load(None, &variable).unwrap().settings);
        ensure(&store, &settings, &Arc::default(), Leadership { term: 1, leads: true }, &part()).await.unwrap();
        assert_eq!(names(&store.snapshot(), ZONE), ["east".to_owned()].into());
    }

    #[tokio::test]
    async fn the_mesh_that_nobody_wants_is_not_made() {
        let (store, _) = ensured(&[("KUMA_DEFAULTS_SKIP_MESH_CREATION", "true")]).await;
        assert_eq!(store.snapshot().count(MESH), 0);
    }

    #[tokio::test]
    async fn ready_comes_after_the_default_resources() {
        let settings = Arc::new(load(None, &|_| None).unwrap().settings);
        let store: Arc<dyn Store> = Arc::new(MemoryStore::new());
        let mut readiness = crate::readiness::Readiness::default();
        let part = readiness.register("default resources");
        let stop = CancellationToken::new();
        let running = tokio::spawn(stop.clone().run_until_cancelled_owned({
            let store = Arc::clone(&store);
            async move { run(&store, &settings, &Arc::default(), Leadership { term: 1, leads: true }, &part).await }
        }));
        test_support::until("it is ready", async || Ok(readiness.missing()), |missing| missing.is_empty())
            .await
            .unwrap();
        let state = store.snapshot();
        assert_eq!(names(&state, MESH), ["default".to_owned()].into());
        assert_eq!(state.count(SECRET), 1);
        stop.cancel();
        running.await.unwrap();
    }
}
