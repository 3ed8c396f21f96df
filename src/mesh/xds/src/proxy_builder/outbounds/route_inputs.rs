//! The further inputs of an outbound that has routes: their backends, and the policies for these routes. It is generated again only if
//! they change.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;

use model::Kri;
use model::registry::{MESH_HTTP_ROUTE, MESH_TCP_ROUTE};
use policy::{RuleOrigin, backend};

use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::{InputsHash, InputsHasher, digest};
use crate::view::MeshView;

/// Computes them for the outbounds of one proxy.
pub(super) struct RouteInputs<'a> {
    proxy: &'a ProxyContext<'a>,
    /// The hash of the rules for each HTTP route and its sections.
    rules_by_route: OnceCell<BTreeMap<Kri, InputsHash>>,
}

impl<'a> RouteInputs<'a> {
    pub(super) fn new(proxy: &'a ProxyContext<'a>) -> Self {
        Self { proxy, rules_by_route: OnceCell::new() }
    }

    /// Their hash; `None` if the destination has no routes. `rules` is the hash of its rules.
    pub(super) fn of(&self, called: &Kri, rules: InputsHash) -> Option<InputsHash> {
        let routes = [MESH_HTTP_ROUTE, MESH_TCP_ROUTE].map(|kind| self.proxy.rules.get(&kind)?.to.compute(called));
        let items: Vec<_> = routes.into_iter().flatten().flat_map(|rule| &rule.origin).collect();
        if items.is_empty() {
            return None;
        }
        let view = self.proxy.view;
        let backends = view.cache.backends(digest((called, rules)), || backends(view, called, &items));
        let by_route = self.rules_by_route.get_or_init(|| rules_by_route(self.proxy));
        Some(digest((backends, items.iter().map(|item| by_route.get(&item.policy.kri)).collect::<Vec<_>>())))
    }
}

fn rules_by_route(proxy: &ProxyContext<'_>) -> BTreeMap<Kri, InputsHash> {
    let mut by_route = BTreeMap::new();
    for rules in proxy.rules.values().filter(|rules| !rules.to.is_empty()) {
        let digests = proxy.view.policies().digests(&rules.to);
        for (route, rule) in digests.iter().filter(|(kri, _)| kri.kind == MESH_HTTP_ROUTE) {
            let all = by_route.entry(route.with_section("")).or_default();
            *all = digest((*all, &route.section, rule));
        }
    }
    by_route
}

/// The hash of what the backends of these items resolve to. After the merge, a backend of one item can have the namespace of another.
fn backends(view: &MeshView, called: &Kri, items: &[&RuleOrigin]) -> InputsHash {
    let namespaces: BTreeSet<_> = items.iter().map(|item| &*item.policy.kri.namespace).collect();
    let mut hasher = InputsHasher::default();
    for backend in items.iter().flat_map(|item| backend::of_route(&item.policy.spec.to[item.rule_index].conf)) {
        for namespace in &namespaces {
            let found =
                view.settings().referrer(namespace, Some(called)).resolve(&backend, view.policies().destinations());
            found.map(|found| (view.port(&found.kri).map(|port| port.client_hash), found.kri)).hash(&mut hasher);
        }
    }
    hasher.digest()
}
