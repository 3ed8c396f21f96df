//! Lets `kuma-dp` load services into Envoy at their first use. The proxy still gets all of them: see `on_demand` in `kuma-dp`.

use std::collections::BTreeMap;

use model::Kind;
use model::registry::MESH_HEALTH_CHECK;
use policy::Rules;

use crate::bootstrap::Feature;
use crate::names::passthrough_outbound;
use crate::policies::instance_addresses::chain_matcher;
use crate::policies::mesh_proxy_patch::Patches;
use crate::proxy_builder::inputs::{ListenerForm, ProxyInputs};
use crate::resource_set::ResourceSet;

/// How far a proxy loads services on demand. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::proxy_builder) enum OnDemand {
    Unsupported,
    /// `kuma-dp` can hold a connection in the outbound passthrough while it loads a service.
    HoldsConnections,
    /// The runtime keys tell `kuma-dp` to load services on demand. Health checks and guards can make it load all.
    Enabled,
    /// Envoy gets only the services that are called.
    WithholdsServices,
}

impl OnDemand {
    /// The level of a proxy that has a passthrough.
    pub(in crate::proxy_builder) fn choose(
        inputs: &ProxyInputs,
        patches: Option<&Patches>,
        rules: &BTreeMap<Kind, Rules>,
    ) -> Self {
        let has_health_checks = || rules.get(&MESH_HEALTH_CHECK).is_some_and(|rules| !rules.policies.is_empty());
        if !inputs.metadata.has(Feature::OnDemand) || inputs.form != ListenerForm::Split {
            Self::Unsupported
        } else if patches.is_some_and(|patches| patches.computes_cluster_names) {
            Self::HoldsConnections
        } else if patches.is_some_and(|patches| !patches.guards.is_empty()) || has_health_checks() {
            Self::Enabled
        } else {
            Self::WithholdsServices
        }
    }

    pub(in crate::proxy_builder) fn can_hold_connections(self) -> bool {
        self >= Self::HoldsConnections
    }

    pub(in crate::proxy_builder) fn is_enabled(self) -> bool {
        self >= Self::Enabled
    }

    /// Gives the outbound passthrough a matcher, to which `kuma-dp` adds the addresses of the services that it withholds.
    /// If a patch prevents that, `kuma-dp` loads all services.
    pub(in crate::proxy_builder) fn prepare_passthrough(self, set: &mut ResourceSet) {
        for version in [4, 6].into_iter().filter(|_| self.can_hold_connections()) {
            if let Some(passthrough) = set.listeners.get_mut(&passthrough_outbound(version))
                && passthrough.listener.filter_chain_matcher.is_none()
            {
                passthrough.listener.filter_chain_matcher = chain_matcher::convert(&mut passthrough.chains).ok();
            }
        }
    }
}
