//! Which kinds of the Gateway API a cluster serves. Each CRD is optional and can be installed at any time.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes_client::{API_BACKOFF, ApiError, Collection, KubernetesApi};
use serde::de::IgnoredAny;
use serde_json::Value;

/// The API versions, from the least to the most preferred.
const VERSIONS: [&str; 4] = ["v1alpha2", "v1alpha3", "v1beta1", "v1"];
const GROUP: &str = "gateway.networking.k8s.io";
/// How often discovery is repeated. It cannot be watched, and the control plane may not read CRDs.
const INTERVAL: Duration = Duration::from_secs(10);

pub(super) const GRANTS: &str = "referencegrants";
pub(super) const CLASSES: &str = "gatewayclasses";
pub(super) const GATEWAYS: &str = "gateways";
pub(super) const LISTENER_SETS: &str = "listenersets";
pub(super) const TLS_POLICIES: &str = "backendtlspolicies";
pub(super) const DEPLOYMENTS_PATH: &str = "/apis/apps/v1/deployments";
pub(super) const ACCOUNTS_PATH: &str = "/api/v1/serviceaccounts";

const FOR_MESHES: [&str; 3] = ["httproutes", "grpcroutes", GRANTS];
const FOR_GATEWAYS: [&str; 6] = [GATEWAYS, CLASSES, LISTENER_SETS, TLS_POLICIES, "tlsroutes", "tcproutes"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ServedKinds {
    /// The `apiVersion` of each kind that is used, by its plural.
    pub(super) versions: BTreeMap<&'static str, String>,
    /// The right that is missing for Gateways. None of their kinds is used then.
    pub(super) forbidden: Option<String>,
}

impl ServedKinds {
    pub(super) fn has(&self, plural: &str) -> bool {
        self.versions.contains_key(plural)
    }

    pub(super) fn find_collection(&self, plural: &str) -> Option<Collection> {
        Some(Collection::new(format!("/apis/{}/{plural}", self.versions.get(plural)?)))
    }

    /// Waits until the cluster serves something else, and returns that. The loss of a kind must be seen twice, because it deletes
    /// configuration.
    pub(super) async fn changed(&self, api: &KubernetesApi) -> Self {
        let mut backoff = API_BACKOFF;
        let mut previous = self.clone();
        loop {
            let pause = match self.discover(api).await {
                Ok(served) => {
                    if served != *self && (served == previous || self.versions.keys().all(|it| served.has(it))) {
                        return served;
                    }
                    previous = served;
                    INTERVAL
                }
                Err(error) => backoff.next_pause_after(error.retry_after()),
            };
            tokio::time::sleep(pause).await;
        }
    }

    async fn discover(&self, api: &KubernetesApi) -> Result<Self, ApiError> {
        let mut served = Self::default();
        for version in VERSIONS {
            let list = api.find::<Value>(&format!("/apis/{GROUP}/{version}")).await?.unwrap_or_default();
            let has = |name: &&str| list["resources"].as_array().into_iter().flatten().any(|own| own["name"] == *name);
            let found = FOR_MESHES.into_iter().chain(FOR_GATEWAYS).filter(has);
            served.versions.extend(found.map(|plural| (plural, format!("{GROUP}/{version}"))));
        }
        let has_gateways = served.has(GATEWAYS) && served.has(CLASSES);
        // Watches that work prove their rights.
        if has_gateways && (served != *self || api.stalled_watch().is_some()) {
            served.forbidden = served.find_forbidden(api).await?;
        }
        if !has_gateways || served.forbidden.is_some() {
            served.versions.retain(|plural, _| FOR_MESHES.contains(plural));
        }
        Ok(served)
    }

    async fn find_forbidden(&self, api: &KubernetesApi) -> Result<Option<String>, ApiError> {
        let own = FOR_GATEWAYS.into_iter().filter_map(|plural| self.find_collection(plural));
        for Collection { path, .. } in Vec::from_iter(own.chain([DEPLOYMENTS_PATH, ACCOUNTS_PATH].map(Collection::new)))
        {
            match api.get::<IgnoredAny>(&format!("{path}?limit=1")).await {
                Err(error) if error.status().is_some_and(|it| it.is_forbidden()) => {
                    return Ok(Some(format!("list {path}")));
                }
                other => other?,
            };
        }
        Ok(None)
    }
}
