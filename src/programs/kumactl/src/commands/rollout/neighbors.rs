//! Finds what other policies mean for a canary: the rules of other routes, and the settings that stay with the previous backend.

use anyhow::Result;
use model::labels::DISPLAY_NAME;
use model::registry::{
    MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_HTTP_ROUTE, MESH_LOAD_BALANCING_STRATEGY, MESH_TCP_ROUTE,
};
use model::{Kind, Labels};
use serde::Deserialize;
use serde_json::Value;

use crate::cli::CanaryFlags;
use crate::client::Client;
use crate::pages::{self, List};
use crate::resources::list_path;

#[derive(Deserialize)]
pub(super) struct StoredPolicy {
    pub(super) name: String,
    #[serde(default)]
    pub(super) labels: Labels,
    pub(super) spec: Value,
}

/// The routes of a mesh.
pub(super) struct StoredRoutes {
    pub(super) http: Vec<StoredPolicy>,
    pub(super) tcp: Vec<StoredPolicy>,
}

impl StoredRoutes {
    pub(super) async fn fetch(mesh: &str, client: &Client) -> Result<Self> {
        let http = fetch_policies(MESH_HTTP_ROUTE, mesh, client).await?;
        let tcp = fetch_policies(MESH_TCP_ROUTE, mesh, client).await?;
        Ok(Self { http, tcp })
    }

    /// The backend that an earlier canary has given the calls, with its route of this name.
    pub(super) fn find_current_backend(&self, name: &str) -> Option<&str> {
        let route = self.http.iter().chain(&self.tcp).find(|route| route.name == name)?;
        let backends = list(route.spec.pointer("/to/0/rules/0/default/backendRefs")?);
        backends.max_by_key(|it| it["weight"].as_u64().unwrap_or(1))?["labels"][DISPLAY_NAME].as_str()
    }
}

async fn fetch_policies(kind: Kind, mesh: &str, client: &Client) -> Result<Vec<StoredPolicy>> {
    Ok(pages::all(client, &list_path(kind, mesh)).await?.decode::<List<StoredPolicy>>()?.items)
}

impl StoredPolicy {
    fn list_items_for<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a Value> {
        list(&self.spec["to"]).filter(move |item| is_named(&item["targetRef"], service))
    }
}

#[derive(Default)]
pub(super) struct Neighbors {
    /// The `matches` of the rules that name no backend. A rule of the canary with the same ones is merged with them.
    pub(super) matches: Vec<Value>,
    pub(super) warnings: Vec<String>,
}

impl Neighbors {
    /// `own` is the name of the route of the canary, and `current` is the backend that gets the calls now.
    pub(super) async fn fetch(
        flags: &CanaryFlags,
        own: &str,
        current: &str,
        routes: &StoredRoutes,
        client: &Client,
    ) -> Result<Self> {
        let mut found = Self::default();
        for route in routes.http.iter().filter(|route| route.name != own) {
            let rules = Vec::from_iter(route.list_items_for(&flags.service).flat_map(|item| list(&item["rules"])));
            let list_backends = |rule: &Value| Vec::from_iter(list(&rule["default"]["backendRefs"]).cloned());
            let is_redirect =
                |rule: &Value| list(&rule["default"]["filters"]).any(|it| it["type"] == "RequestRedirect");
            let unrouted = rules.iter().filter(|rule| list_backends(rule).is_empty() && !is_redirect(rule));
            found.matches.extend(unrouted.map(|rule| rule["matches"].clone()));
            if rules.iter().flat_map(|rule| list_backends(rule)).any(|backend| is_named(&backend, current)) {
                let name = &route.name;
                found.warnings.push(format!(
                    "MeshHTTPRoute {name} still sends requests to {current}: change it before you stop {current}"
                ));
            }
        }
        for kind in [MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_LOAD_BALANCING_STRATEGY] {
            let policies = fetch_policies(kind, &flags.mesh, client).await?;
            let find = |service| policies.iter().find(|policy| policy.list_items_for(service).next().is_some());
            if let Some(StoredPolicy { name, .. }) = find(current).filter(|_| find(&flags.to).is_none()) {
                found
                    .warnings
                    .push(format!("{kind} {name} applies to {current}, and not to {}: add it there", flags.to));
            }
        }
        Ok(found)
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn is_named(reference: &Value, service: &str) -> bool {
    reference["labels"][DISPLAY_NAME] == service
}
