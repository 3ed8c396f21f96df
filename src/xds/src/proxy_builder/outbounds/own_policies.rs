//! A proxy runs without the `to` items of its own namespace if they would make its outbounds too large. That is decided before
//! anything is generated, see [`policy::outbound::own_policies`].

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Kind;
use model::labels::NAMESPACE;
use policy::{OwnNamespace, ResourceRules, Rules};

use crate::proxy_builder::context::ProxyContext;
use crate::proxy_config::digest::digest;

/// The rules for destinations without these items. It is empty if they fit.
pub(crate) type WithoutOwn = BTreeMap<Kind, Arc<ResourceRules>>;

impl ProxyContext<'_> {
    pub(in crate::proxy_builder) fn limit_own_policies(&mut self) {
        let settings = self.view.settings();
        let Some(name) = settings.ports_of_namespace_max.and(self.entry.resource.label(NAMESPACE)) else { return };
        let own = OwnNamespace { zone: &settings.zone, name };
        let key = digest((own, self.outbounds.hash, self.addresses_of_rules()));
        for (kind, to) in &*self.view.cache.without_own(key, || self.without_own(own)) {
            if let Some(rules) = Arc::make_mut(&mut self.rules).get_mut(kind) {
                rules.to = Arc::clone(to);
            }
        }
    }

    fn without_own(&self, own: OwnNamespace<'_>) -> WithoutOwn {
        if own.fits(&self.rules, self.outbounds.list.iter().map(|outbound| &outbound.destination)) {
            return WithoutOwn::new();
        }
        let without =
            |rules: &Rules| Some((rules.kind, self.view.policies().book(rules.kind)?.without_own(rules, own)));
        self.destination_rules().filter_map(without).collect()
    }
}
