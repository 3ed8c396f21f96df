//! Gives the unedited default policies of an earlier release their current values.
//!
//! It happens once for each store. Afterwards an operator can edit a policy back to its previous values.

use anyhow::Result;
use model::Resource;
use model::defaults::find_upgraded_spec;
use model::kinds::config::{Record, TextFormat};
use model::labels::{ORIGIN, ORIGIN_ZONE};
use store::{Store, Txn};

use crate::settings::{Mode, Settings};

/// Increase it when a default policy changes.
const VERSION: u32 = 2;

/// The version of the default policies that the store was last upgraded to.
const STORED_VERSION: Record<u32, TextFormat> = Record::fixed("kuma-default-policies-version");

/// Upgrades the policies that this control plane owns. Copies are upgraded by the control plane that sends them.
pub(super) async fn run(store: &dyn Store, settings: &Settings, term: u64) -> Result<()> {
    let state = store.snapshot();
    if state.record(&STORED_VERSION) >= Some(VERSION) {
        return Ok(());
    }
    let is_own = |policy: &Resource| match settings.mode {
        Mode::Global => policy.label(ORIGIN) != Some(ORIGIN_ZONE),
        Mode::Zone { .. } => policy.is_local() || !settings.site().is_federated_zone(),
    };
    for policy in state.iter().filter(|policy| is_own(policy)) {
        let Some(spec) = find_upgraded_spec(policy) else { continue };
        let txn = Txn::new().require_term(term).require_as_in(&state, policy.key.clone());
        store.commit(txn.put(policy.key.clone(), policy.meta.labels.clone(), spec.clone())).await?;
        tracing::info!(policy = %policy.key, "upgraded an unedited default policy");
    }
    store.commit(Txn::new().require_term(term).put_record(&STORED_VERSION, &VERSION)?).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use model::Key;
    use model::defaults::{is_default_policy, mesh_policies};
    use model::registry::MESH_CIRCUIT_BREAKER;
    use serde_json::json;
    use store::MemoryStore;

    use super::*;
    use crate::settings::load;

    fn key(mesh: &str) -> Key {
        Key::new(MESH_CIRCUIT_BREAKER, mesh, &format!("mesh-circuit-breaker-all-{mesh}"))
    }

    async fn put(store: &MemoryStore, mesh: &str, origin: &str, max_requests: u32, max_retries: Option<u32>) {
        let limits = json!({"maxConnections": 1024, "maxPendingRequests": 1024, "maxRequests": max_requests, "maxRetries": max_retries});
        let all = json!({"kind": "Mesh"});
        let spec = json!({"targetRef": all, "to": [{"targetRef": all, "default": {"connectionLimits": limits}}]});
        let labels = [(ORIGIN.to_owned(), origin.to_owned())];
        let spec = (MESH_CIRCUIT_BREAKER.codec.decode)(spec);
        store.commit(Txn::new().put(key(mesh), labels.into(), spec.unwrap())).await.unwrap();
    }

    #[tokio::test]
    async fn only_own_unedited_policies_are_upgraded_and_only_once() {
        let variable = |name: &str| (name == "KUMA_MODE").then(|| "global".to_owned());
        let settings = load(None, &variable).unwrap().settings;
        let store = MemoryStore::new();
        put(&store, "unedited", "global", 1024, None).await;
        put(&store, "edited", "global", 2000, None).await;
        put(&store, "imported", "global", 1024, Some(3)).await;
        put(&store, "copy", "zone", 1024, None).await;
        let (.., current) = mesh_policies("m", &[]).into_iter().find(|it| it.0 == MESH_CIRCUIT_BREAKER).unwrap();
        let is_current = |mesh| store.snapshot().get(&key(mesh)).unwrap().spec == current;
        let meshes = ["unedited", "edited", "imported", "copy"];

        run(&store, &settings, 1).await.unwrap();
        assert_eq!(meshes.map(is_current), [true, false, false, false]);
        assert_eq!(
            meshes.map(|mesh| is_default_policy(store.snapshot().get(&key(mesh)).unwrap())),
            [true, false, true, true]
        );

        put(&store, "unedited", "global", 1024, None).await;
        run(&store, &settings, 1).await.unwrap();
        assert!(!is_current("unedited"));
    }
}
