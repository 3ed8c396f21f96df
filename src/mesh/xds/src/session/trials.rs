//! Decides which listeners the proxy gets as a trial first. `split/trial.rs` says why.
//!
//! A trial replaces its listener in the offer until the proxy has accepted it. A rejected trial stays, so the proxy keeps the
//! last good version of the whole listener. The routes of that version, and so its permissions, still follow the configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::type_state::TypeState;
use super::{DeltaRequest, Offer, Rejection, Session};
use crate::proxy_config::ResourceType::{ExtensionConfig, Listener};
use crate::proxy_config::{ProxyConfig, ProxyResource, TypeConfig, VersionedResource};
use crate::split::ListenerTrial;

/// The trials of an offer, by the name of their listener.
pub(super) type Trials = BTreeMap<Arc<str>, VersionedResource>;

impl Rejection {
    /// Whether the rejected resource is the trial of a listener in this configuration.
    pub(crate) fn is_of_trial(&self, config: &ProxyConfig) -> bool {
        let trial = (self.ty == Listener).then(|| ListenerTrial::find(config, &self.name)).flatten();
        trial.is_some_and(|trial| !trial.connection_managers.is_empty() && trial.version() == self.version)
    }
}

impl Offer {
    /// Whether the proxy has not answered a trial yet. If it accepts one, the real listener must follow.
    pub(super) fn has_pending_trial(&self, listeners: &TypeState) -> bool {
        self.trials.iter().any(|(name, trial)| !listeners.has_rejected(name, trial.version))
    }
}

impl Session {
    /// The offer of a configuration, with the trials that the proxy needs for it.
    pub(super) fn build_offer(&self, revision: u64, intended: Arc<ProxyConfig>, generated: Arc<ProxyConfig>) -> Offer {
        let trials = self.list_trials(&intended);
        if trials.is_empty() {
            return Offer { revision, config: Arc::clone(&intended), intended, generated, trials: Arc::default() };
        }
        let listeners = intended.resources(Listener);
        let choose = |listener: ProxyResource<'_>| {
            let trial = trials.get(&listener.resource.name).cloned();
            trial.unwrap_or_else(|| VersionedResource::new(Arc::clone(listener.resource)))
        };
        let offered: TypeConfig = listeners.iter().map(choose).collect();
        let config = Arc::new(intended.with(Listener, offered.with_values(listeners.values())));
        Offer { revision, config, intended, generated, trials: Arc::new(trials) }
    }

    /// Offers the same configuration again if a request may have changed which trials it needs.
    pub(super) fn update_trials(&mut self, request: &DeltaRequest) {
        let Some(offer) = self.offer.clone().filter(|_| matches!(request.ty, Listener | ExtensionConfig)) else {
            return;
        };
        let may_change = !request.initial_versions.is_empty() || request.nonce.is_some() && !offer.trials.is_empty();
        if may_change && self.list_trials(&offer.intended) != *offer.trials {
            self.replace_offer(self.build_offer(offer.revision, offer.intended, offer.generated));
        }
    }

    /// A trial replaces the connections of a listener once more, so only proxies that may reject a filter get any.
    fn list_trials(&self, config: &ProxyConfig) -> Trials {
        let [listeners, filters] = [Listener, ExtensionConfig].map(|ty| &self.type_states[ty as usize]);
        let previous = self.offer.as_ref().map(|offer| &*offer.trials).filter(|trials| !trials.is_empty());
        if !config.is_patched && previous.is_none() && filters.rejections().next().is_none() {
            return Trials::new();
        }
        let trials = listeners.list_replaced(config.resources(Listener)).filter_map(|name| {
            let trial = ListenerTrial::find(config, name).filter(|it| !it.connection_managers.is_empty())?;
            let version = trial.version();
            let is_started = listeners.version(name) == Some(version) || listeners.has_rejected(name, version);
            let lacks_last_good =
                trial.connection_managers.iter().any(|it| filters.find_accepted(&it.resource.name).is_none());
            if listeners.find_accepted(name) == Some(version) || !(is_started || lacks_last_good) {
                return None;
            }
            let reused = previous.and_then(|trials| trials.get(name)).filter(|it| it.version == version).cloned();
            Some((Arc::clone(name), reused.or_else(|| trial.encode())?))
        });
        trials.collect()
    }
}
