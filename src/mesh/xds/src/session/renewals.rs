//! Applies a changed connection manager to the open connections of an outbound. `split/renewal.rs` says how.
//!
//! Such a renewal costs memory, so it is made only for the outbounds that the proxy uses, and only until old connections have expired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Session;
use crate::names::{is_connection_manager, part_of};
use crate::proxy_config::ResourceType::{ExtensionConfig, Listener, Route};
use crate::proxy_config::{ProxyConfig, ProxyResource, TypeConfig, VersionedResource};
use crate::split::RenewalHook;

/// After this many ticks, all connections of a replaced connection manager have reached their maximum age.
const HOOK_TICKS: u8 = 7;

/// The state of the renewals of one proxy.
#[derive(Clone, Debug, Default)]
pub(super) struct Renewals {
    /// The outbound listeners that have had calls.
    used: BTreeSet<Arc<str>>,
    /// The hooks of replaced connection managers, with their remaining ticks.
    pub(super) hooks: BTreeMap<RenewalHook, u8>,
}

impl Session {
    /// The proxy has reported calls through this outbound listener.
    pub fn note_calls(&mut self, listener: &str) {
        if !self.renewals.used.contains(listener)
            && let Some(known) = self.offer.as_ref().and_then(|offer| offer.generated.get(Listener, listener))
        {
            self.renewals.used.insert(Arc::clone(&known.resource.name));
        }
    }

    /// The next configuration with routes that end the connections of replaced connection managers.
    pub(super) fn with_renewals(&mut self, config: Arc<ProxyConfig>) -> Arc<ProxyConfig> {
        if let Some(offer) = &self.offer {
            self.renewals.compare([&offer.generated, &config].map(|it| it.resources(ExtensionConfig)));
        }
        if self.renewals.hooks.is_empty() {
            return config;
        }
        let mut by_routes = BTreeMap::<_, Vec<_>>::new();
        self.renewals.hooks.keys().for_each(|hook| by_routes.entry(&*hook.routes).or_default().push(hook));
        let enable = |routes: ProxyResource<'_>| {
            let hooks = by_routes.get(&*routes.resource.name);
            let enabled = hooks.and_then(|hooks| RenewalHook::enable(routes.resource, hooks.iter().copied()));
            VersionedResource::new(enabled.map_or_else(|| Arc::clone(routes.resource), Arc::new))
        };
        let routes = config.resources(Route);
        Arc::new(config.with(Route, routes.iter().map(enable).collect::<TypeConfig>().with_values(routes.values())))
    }
}

impl Renewals {
    fn compare(&mut self, [before, after]: [&TypeConfig; 2]) {
        if before.is_same(after) {
            return;
        }
        for previous in self.used.iter().flat_map(|listener| before.list_with_prefix(&part_of(listener, ""))) {
            let name = &previous.resource.name;
            let current = after.get(name).filter(|it| it.resource.hash != previous.resource.hash);
            let Some(current) = current.filter(|_| is_connection_manager(name)) else { continue };
            self.hooks.extend(RenewalHook::find(previous.resource).map(|hook| (hook, HOOK_TICKS)));
            // A revert brings an earlier version back.
            if let Some(hook) = RenewalHook::find(current.resource) {
                self.hooks.remove(&hook);
            }
        }
    }
}
