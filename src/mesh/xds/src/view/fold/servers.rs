//! Passes changes of the policies of callers on to the proxies that get their requests.

use std::sync::Arc;

use model::kinds::dataplane::ListenerType;
use model::registry::{MESH_HEALTH_CHECK, MESH_HTTP_ROUTE, MESH_RATE_LIMIT};
use policy::Policy;

use super::Fold;

impl Fold<'_> {
    /// `policies` are the changed ones.
    pub(super) fn touch_servers(&mut self, policies: &[Arc<Policy>]) {
        let has_changed = |kind| policies.iter().any(|policy| policy.resource.key.kind == kind);
        let [before, after] = [&self.before.policies, &self.view.policies];
        let has_checks = !after.list_kind(MESH_HEALTH_CHECK).is_empty();
        if has_changed(MESH_HEALTH_CHECK) || has_checks && self.has_new_destinations {
            for limit in after.list_kind(MESH_RATE_LIMIT) {
                self.view.dataplanes.touch_selected(limit, &mut self.touched);
            }
        }
        let has_egress = || self.view.zone_proxies().any(|it| it.spec.has_listener(ListenerType::ZoneEgress));
        if has_changed(MESH_HTTP_ROUTE) && has_egress() && before.route_hosts().as_map() != after.route_hosts().as_map()
        {
            self.view.dataplanes.touch_zone_proxies(ListenerType::ZoneEgress, &mut self.touched);
        }
    }
}
