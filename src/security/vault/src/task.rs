//! The leader's loop over the MeshIdentities that use Vault.

use std::collections::BTreeMap;
use std::sync::Arc;

use controllers::ControllerSettings;
use controllers::identities::mesh_ca::vault_in;
use controllers::identities::signed_ca::warn_of_foreign_copies;
use futures::future::join_all;
use model::registry::{MESH, MESH_IDENTITY, MESH_TRUST, SECRET};
use model::{Expiry, Fault, Key};
use store::{KindFilter, Store};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::renewer::{INTERVAL, LeaderContext, Renewer};

/// The results of the last checks. It is empty on a replica that is not the leader.
#[derive(Clone, Debug, Default)]
pub struct VaultHealth {
    pub failures: Vec<Fault>,
    /// The Vault tokens that users have provided.
    pub tokens: Vec<Expiry>,
}

/// Clears the results when the term ends.
struct HealthSender(watch::Sender<VaultHealth>);

impl Drop for HealthSender {
    fn drop(&mut self) {
        self.0.send_replace(VaultHealth::default());
    }
}

/// Runs during one term of the leader of a zone. Returns when the store stops.
pub async fn run(store: Arc<dyn Store>, settings: ControllerSettings, term: u64, health: watch::Sender<VaultHealth>) {
    let context = Arc::new(LeaderContext { store, settings, term });
    let health = HealthSender(health);
    let mut renewers = BTreeMap::<Key, Renewer>::new();
    loop {
        let state = context.store.snapshot();
        let identities = state.list_kind(MESH_IDENTITY).filter(|it| vault_in(it, &context.settings.zone).is_some());
        let steps = join_all(identities.map(|identity| {
            let mut renewer = renewers.remove(&identity.key).unwrap_or_else(Renewer::new);
            let context = &context;
            let state = &state;
            async move {
                renewer.step(context, state, identity).await;
                (identity.key.clone(), renewer)
            }
        }));
        renewers = steps.await.into_iter().collect();
        let copies = renewers
            .keys()
            .filter_map(|key| state.get(key))
            .flat_map(|identity| warn_of_foreign_copies(&state, identity));
        health.0.send_replace(VaultHealth {
            failures: renewers.values().filter_map(|it| it.failure.clone()).chain(copies).collect(),
            tokens: renewers.values().filter_map(|it| it.token.clone()).collect(),
        });
        let kinds = KindFilter::Only(vec![MESH, MESH_IDENTITY, MESH_TRUST, SECRET]);
        let mut changes = context.store.watch(Some(state.revision()), kinds);
        drop(state);
        let next_check = renewers.values().map(|it| it.next_check).fold(Instant::now() + INTERVAL, Instant::min);
        if let Ok(None) = timeout_at(next_check, changes.next()).await {
            return;
        }
    }
}
