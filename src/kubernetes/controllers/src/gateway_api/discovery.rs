//! Which kinds of the Gateway API a cluster serves. Each CRD is optional and can be installed at any time.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes_client::{API_BACKOFF, ApiError, KubernetesApi};
use kubernetes_convert::controllers::gateway_api::GatewayRouteKind;
use serde_json::Value;

/// The API versions, from the least to the most preferred.
const VERSIONS: [&str; 2] = ["/apis/gateway.networking.k8s.io/v1beta1", "/apis/gateway.networking.k8s.io/v1"];
/// How often discovery is repeated. It cannot be watched, and the control plane may not read CRDs.
const INTERVAL: Duration = Duration::from_secs(10);

/// The path of the API version of each kind that is served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ServedKinds {
    pub(super) routes: BTreeMap<GatewayRouteKind, &'static str>,
    pub(super) grants: Option<&'static str>,
}

impl ServedKinds {
    /// Waits until the cluster serves something else, and returns that.
    pub(super) async fn changed(&self, api: &KubernetesApi) -> Self {
        let mut backoff = API_BACKOFF;
        loop {
            let pause = match Self::discover(api).await {
                Ok(served) if served != *self => return served,
                Ok(_) => INTERVAL,
                Err(error) => backoff.next_pause_after(error.retry_after()),
            };
            tokio::time::sleep(pause).await;
        }
    }

    async fn discover(api: &KubernetesApi) -> Result<Self, ApiError> {
        let mut served = Self::default();
        for version in VERSIONS {
            let list = api.find::<Value>(version).await?.unwrap_or_default();
            let has = |name: &str| list["resources"].as_array().into_iter().flatten().any(|own| own["name"] == name);
            let kinds = [GatewayRouteKind::Http, GatewayRouteKind::Grpc].into_iter().filter(|kind| has(kind.plural()));
            served.routes.extend(kinds.map(|kind| (kind, version)));
            if has("referencegrants") {
                served.grants = Some(version);
            }
        }
        Ok(served)
    }
}
