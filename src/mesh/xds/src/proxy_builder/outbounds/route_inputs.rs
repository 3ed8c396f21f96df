//! The further inputs of an outbound that has routes: their backends, and the policies for these routes. It is generated again only if
//! they change.

use std::collections::BTreeSet;
use std::hash::Hash;
use std::sync::Arc;

use model::Kri;
use model::registry::ROUTES;
use policy::{RuleOrigin, backend};

use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::policy_inputs::hash_each_target;
use crate::proxy_config::digest::{InputsHash, InputsHasher, digest};
use crate::view::MeshView;

/// `None` if the destination has no routes. `rules` is the hash of its rules. Shared values are added to `used`.
pub(super) fn hash_route_inputs(
    proxy: &ProxyContext<'_>,
    called: &Kri,
    rules: InputsHash,
    used: &mut Vec<Arc<InputsHash>>,
) -> Option<InputsHash> {
    let routes = ROUTES.map(|kind| proxy.rules.get(&kind)?.to.compute(called));
    let items: Vec<_> = routes.into_iter().flatten().flat_map(|rule| &rule.origin).collect();
    if items.is_empty() {
        return None;
    }
    let key = digest((proxy.view.ports_version(), called, rules));
    let backends = proxy.shared().backends.get_or_make(key, || backends(proxy.view, called, &items));
    let mut hasher = InputsHasher::default();
    backends.hash(&mut hasher);
    used.push(backends);
    for rules in proxy.destination_rules() {
        let digests = hash_each_target(&rules.to);
        for route in items.iter().map(|item| &item.policy.kri) {
            let sections = digests.range(route..).take_while(|(kri, _)| kri.with_section("") == *route);
            sections.for_each(|section| (rules.kind, section).hash(&mut hasher));
        }
    }
    Some(hasher.digest())
}

/// The hash of what the backends of these items resolve to. After the merge, a backend of one item can have the namespace of another.
fn backends(view: &MeshView, called: &Kri, items: &[&RuleOrigin]) -> InputsHash {
    let namespaces: BTreeSet<_> = items.iter().map(|item| &*item.policy.kri.namespace).collect();
    let mut hasher = InputsHasher::default();
    for backend in items.iter().flat_map(|item| backend::list_in_route(&item.policy.spec.to[item.rule_index].conf)) {
        for namespace in &namespaces {
            let found =
                view.settings().referrer(namespace, Some(called)).resolve(&backend, view.policies().destinations());
            found.map(|found| (view.port(&found.kri).map(|port| port.client_hash), found.kri)).hash(&mut hasher);
        }
    }
    hasher.digest()
}
