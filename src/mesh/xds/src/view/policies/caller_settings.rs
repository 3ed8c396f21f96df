//! The paths and hosts that the policies of callers make them send. The proxies that get these requests must know it too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Key;
use model::kinds::mesh_http_route::MeshHttpRoute;
use model::registry::MESH_EXTERNAL_SERVICE;
use policy::backend::list_in_route;
use policy::outbound::targets::targets_of;
use policy::{Policy, PolicyTargets};

use crate::policies::guards::health_checks::CHECK_PATH;
use crate::policies::mesh_http_route::filters::list_written_hosts;

/// Texts by the services that get them. Those for all services are under `None`.
#[derive(Debug, Default)]
pub(crate) struct TextsByService(BTreeMap<Option<Key>, BTreeSet<String>>);

impl TextsByService {
    /// The paths that these MeshHealthChecks request.
    pub(super) fn collect_checked_paths(checks: &[Arc<Policy>], all: &PolicyTargets) -> Self {
        let mut paths = Self::default();
        for policy in checks.iter().filter(|policy| !policy.shadow) {
            for item in &policy.spec.to {
                let is_enabled = |name: &str| item.conf[name].is_object() && item.conf[name]["disabled"] != true;
                let of_http = is_enabled("http").then(|| item.conf["http"]["path"].as_str().unwrap_or("/"));
                let own = Vec::from_iter(of_http.into_iter().chain(is_enabled("grpc").then_some(CHECK_PATH)));
                match targets_of(policy, &item.target_ref, all) {
                    Some(named) => named.iter().for_each(|it| paths.add(Some(&it.resource.key), &own)),
                    None => paths.add(None, &own),
                }
            }
        }
        paths
    }

    /// The values of `Host` that these MeshHTTPRoutes set for external services.
    pub(super) fn collect_route_hosts(routes: &[Arc<Policy>], all: &PolicyTargets) -> Self {
        let mut hosts = Self::default();
        for policy in routes.iter().filter(|policy| !policy.shadow) {
            let written = policy.resource.spec::<MeshHttpRoute>().into_iter().flat_map(|spec| &spec.to);
            for (item, written) in policy.spec.to.iter().zip(written) {
                let own = Vec::from_iter(written.rules.iter().flat_map(|rule| list_written_hosts(&rule.default)));
                if own.is_empty() {
                    continue;
                }
                let backends = list_in_route(&item.conf).filter_map(|it| targets_of(policy, &it.target, all));
                let called = targets_of(policy, &item.target_ref, all).into_iter().chain(backends).flatten();
                let external = called.filter(|it| it.kri.kind == MESH_EXTERNAL_SERVICE);
                external.for_each(|it| hosts.add(Some(&it.resource.key), &own));
            }
        }
        hosts
    }

    fn add(&mut self, service: Option<&Key>, texts: &[&str]) {
        self.0.entry(service.cloned()).or_default().extend(texts.iter().map(|text| (*text).to_owned()));
    }

    pub(crate) fn list(&self, service: &Key) -> impl Iterator<Item = &String> + use<'_> {
        self.list_common().chain(self.0.get(&Some(service.clone())).into_iter().flatten())
    }

    /// The texts for all services.
    pub(crate) fn list_common(&self) -> impl Iterator<Item = &String> {
        self.0.get(&None).into_iter().flatten()
    }

    pub(crate) fn as_map(&self) -> &BTreeMap<Option<Key>, BTreeSet<String>> {
        &self.0
    }
}
