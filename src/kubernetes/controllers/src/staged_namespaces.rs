//! Copies the labels with which namespaces ask for stages into the store, where each replica reads them.

use futures::StreamExt;
use kubernetes_client::{API_BACKOFF, Collection, KubernetesApi};
use kubernetes_convert::objects::MetadataView;
use kubernetes_store::KubernetesStore;
use model::kinds::mesh_rollout::{NamespaceLabels, STAGED_NAMESPACES, STAGING_PREFIX, check_staging_labels};
use store::{CommitError, Store, Txn};

use crate::objects::{Known, watch};

/// Why the labels were not stored.
#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
    #[error(transparent)]
    Commit(#[from] CommitError),
}

/// Keeps the copy up to date while this process leads. `report` gets the current error.
pub(crate) async fn run(api: &KubernetesApi, store: &KubernetesStore, report: impl Fn(Option<&str>)) {
    let mut events = watch(api, Collection::new("/api/v1/namespaces"));
    let mut namespaces = Known::<MetadataView>::default();
    let mut backoff = API_BACKOFF;
    let mut retry_pause = None;
    loop {
        tokio::select! {
            Some(event) = events.next() => drop(namespaces.take(event)),
            () = tokio::time::sleep(retry_pause.unwrap_or_default()), if retry_pause.is_some() => {}
        }
        if !namespaces.is_listed() {
            continue;
        }
        let labels = NamespaceLabels::from_iter(namespaces.in_namespace("").filter_map(|(_, namespace)| {
            let mut own = namespace.metadata.labels.clone();
            own.retain(|key, _| key.starts_with(STAGING_PREFIX));
            (!own.is_empty()).then(|| (namespace.metadata.name.clone(), own))
        }));
        // No webhook checks the labels of a namespace.
        let invalid = labels.iter().find_map(|(name, own)| {
            let violations = check_staging_labels(own).into_result().err()?;
            Some(format!("the changes of namespace {name} may not be staged: {violations}"))
        });
        let failure =
            save(store, &labels).await.err().map(|error| format!("the labels of namespaces are outdated: {error}"));
        retry_pause = failure.as_ref().map(|_| backoff.next_pause());
        if failure.is_none() {
            backoff.reset();
        }
        report(failure.or(invalid).as_deref());
    }
}

async fn save(store: &KubernetesStore, labels: &NamespaceLabels) -> Result<(), SaveError> {
    let stored = store.snapshot().try_record(&STAGED_NAMESPACES);
    if stored.is_ok_and(|stored| stored.unwrap_or_default() == *labels) {
        return Ok(());
    }
    store.commit(Txn::new().put_record(&STAGED_NAMESPACES, labels)?).await?;
    Ok(())
}
