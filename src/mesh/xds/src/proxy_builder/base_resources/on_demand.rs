//! Lets `kuma-dp` load services into Envoy at their first use. The proxy still gets all of them: see `on_demand` in `kuma-dp`.

use model::registry::MESH_HEALTH_CHECK;

use crate::bootstrap::Feature;
use crate::names::passthrough_outbound;
use crate::policies::instance_addresses::chain_matcher;
use crate::proxy_builder::context::ProxyContext;
use crate::proxy_builder::inputs::ListenerForm;
use crate::resource_set::ResourceSet;

impl ProxyContext<'_> {
    /// Whether `kuma-dp` can hold a connection in the outbound passthrough while it loads a service.
    pub(in crate::proxy_builder) fn can_hold_connections(&self) -> bool {
        self.has(Feature::OnDemand) && self.inputs.form == ListenerForm::Split && self.passthrough.is_some()
    }

    pub(in crate::proxy_builder) fn loads_on_demand(&self) -> bool {
        self.can_hold_connections() && self.patches.as_ref().is_none_or(|patches| !patches.computes_cluster_names)
    }

    /// Whether Envoy gets only the services that are called. Health checks and guards can make it load all.
    pub(in crate::proxy_builder) fn withholds_unused_services(&self) -> bool {
        self.loads_on_demand()
            && self.patches.as_ref().is_none_or(|patches| patches.guards.is_empty())
            && self.rules.get(&MESH_HEALTH_CHECK).is_none_or(|rules| rules.policies.is_empty())
    }

    /// Gives the outbound passthrough a matcher, to which `kuma-dp` adds the addresses of the services that it withholds.
    /// If a patch prevents that, `kuma-dp` loads all services.
    pub(in crate::proxy_builder) fn prepare_passthrough(&self, set: &mut ResourceSet) {
        for version in [4, 6].into_iter().filter(|_| self.can_hold_connections()) {
            if let Some(passthrough) = set.listeners.get_mut(&passthrough_outbound(version))
                && passthrough.listener.filter_chain_matcher.is_none()
            {
                passthrough.listener.filter_chain_matcher = chain_matcher::convert(&mut passthrough.chains).ok();
            }
        }
    }
}
