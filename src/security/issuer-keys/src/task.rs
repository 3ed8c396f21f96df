//! The leader's loop. Each source has its own task, so that a slow issuer delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::kinds::mesh_request_authentication::{
    FetchedKeySet, JwtRule, MeshRequestAuthentication, RequestAuthenticationStatus,
};
use model::registry::MESH_REQUEST_AUTHENTICATION;
use model::{Resource, Spec, shortened};
use oidc::ProviderError;
use store::{KindFilter, Store, Txn};
use tokio::task::JoinSet;

use crate::source::KeySource;

/// The longest pause after a failed request or write.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

type Results = BTreeMap<KeySource, Result<String, ProviderError>>;

/// Runs during one term of the leader. Returns when the store stops.
pub async fn run(store: &dyn Store, term: u64) {
    let mut results = Results::new();
    let mut scheduled = BTreeMap::new();
    let mut fetches = JoinSet::new();
    loop {
        let state = store.snapshot();
        let policies: Vec<_> = state.list_kind(MESH_REQUEST_AUTHENTICATION).cloned().collect();
        let mut changes = store.watch(Some(state.revision()), KindFilter::Only(vec![MESH_REQUEST_AUTHENTICATION]));
        drop(state);

        let sources: BTreeSet<_> = policies.iter().flat_map(|it| list_issuers(it)).map(KeySource::from).collect();
        results.retain(|source, _| sources.contains(source));
        let mut previous = std::mem::take(&mut scheduled);
        for source in sources {
            let start = || fetches.spawn(fetch_after(choose_delay(&source, &results), source.clone()));
            let fetch = previous.remove(&source).unwrap_or_else(start);
            scheduled.insert(source, fetch);
        }
        previous.values().for_each(|unused| unused.abort());

        let mut has_failed = false;
        for policy in policies {
            let Some(status) = update_status(&policy, &results) else { continue };
            let txn = Txn::new().require_term(term).require_version(policy.key.clone(), policy.meta.version);
            if let Err(error) = store.commit(txn.put_status(policy.key.clone(), status)).await {
                tracing::warn!(policy = %policy.key, %error, "could not store the keys of an issuer, will retry");
                has_failed = true;
            }
        }
        tokio::select! {
            Some(fetched) = fetches.join_next() => {
                if let Ok((source, result)) = fetched {
                    results.insert(source, result);
                }
                scheduled.retain(|_, fetch| !fetch.is_finished());
            }
            change = changes.next() => if change.is_none() { return },
            () = tokio::time::sleep(RETRY_INTERVAL), if has_failed => {}
        }
    }
}

fn list_issuers(policy: &Resource) -> impl Iterator<Item = &JwtRule> {
    policy.spec().into_iter().flat_map(MeshRequestAuthentication::remote_issuers)
}

fn choose_delay(source: &KeySource, results: &Results) -> Duration {
    match results.get(source) {
        None => Duration::ZERO,
        Some(Ok(_)) => source.interval,
        Some(Err(_)) => source.interval.min(RETRY_INTERVAL),
    }
}

async fn fetch_after(delay: Duration, source: KeySource) -> (KeySource, Result<String, ProviderError>) {
    tokio::time::sleep(delay).await;
    let result = source.fetch().await;
    (source, result)
}

/// The new status of a policy; `None` if it has it already. A failure keeps the stored keys.
fn update_status(policy: &Resource, results: &Results) -> Option<Spec> {
    let stored = policy.status::<RequestAuthenticationStatus>().cloned().unwrap_or_default();
    let key_sets = list_issuers(policy).filter_map(|rule| {
        let previous = stored.find(&rule.issuer).cloned();
        let (jwks, error) = match results.get(&rule.into()) {
            None => return previous,
            Some(Ok(jwks)) => (Some(jwks.clone()), None),
            Some(Err(error)) => (previous.and_then(|it| it.jwks), Some(shortened(error.to_string()))),
        };
        Some(FetchedKeySet { issuer: rule.issuer.clone(), source: rule.hash_source(), jwks, error })
    });
    let status = RequestAuthenticationStatus { key_sets: key_sets.collect() };
    if status == stored { None } else { Spec::from_typed(status).ok() }
}
