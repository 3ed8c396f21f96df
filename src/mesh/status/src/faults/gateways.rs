//! Gateways that have no connected instance, and routes and policies that do not work at their gateway.

use std::sync::Arc;

use answers::gateways::{StoredGateways, list_denied_routes};
use model::UnappliedReason::{NoGatewayInstance, UnresolvedReference};
use model::registry::{KINDS, MESH_GATEWAY, MESH_HTTP_ROUTE, MESH_TCP_ROUTE};
use model::{Key, Unapplied};
use policy::Policy;
use policy::warnings::explain_unattached;
use store::State;

use crate::service::StatusService;

impl StatusService {
    /// Each control plane reports its own MeshGateways. A global one needs an instance in any zone.
    pub(super) fn list_offline_gateways(&self, state: &State) -> Vec<Unapplied> {
        const MESSAGE: &str = "no instance is connected, so its clients may get no answer";
        let mut found = Vec::new();
        for first in state.first_in_each_mesh(MESH_GATEWAY) {
            let gateways =
                StoredGateways::new(|kind| state.in_mesh(kind, &first.mesh), |key| state.is_proxy_online(key));
            let own = gateways.list_offline().filter(|it| it.is_local() == self.site.zone().is_some());
            found.extend(own.map(|it| Unapplied::new(&it.key, NoGatewayInstance, MESSAGE)));
        }
        found
    }

    /// The policies of a global control plane that apply to no listener in any zone. The view of a zone reports its own.
    pub(super) fn list_unattached_policies(&self, state: &State, is_wanted: impl Fn(&Key) -> bool) -> Vec<Unapplied> {
        let kinds = KINDS.iter().filter(|kind| kind.is_policy && self.site.zone().is_none());
        let own = kinds.flat_map(|kind| state.list_kind(*kind)).filter(|it| is_wanted(&it.key) && !it.is_local());
        let found = own.filter(|it| it.spec.json().contains(MESH_GATEWAY.name)).filter_map(|resource| {
            let policy = Arc::new(Policy::read(resource).ok().filter(|it| !it.shadow)?);
            let why = explain_unattached(&policy, state.in_mesh(MESH_GATEWAY, &resource.key.mesh))?;
            Some(Unapplied::new(&resource.key, UnresolvedReference, why))
        });
        found.collect()
    }

    /// What no proxy or zone reports about these written resources; without any, about all.
    pub(crate) fn list_written_gateway_faults(&self, keys: &[Key]) -> Vec<Unapplied> {
        let state = self.store.snapshot();
        let is_written = |key: &Key| keys.is_empty() || keys.contains(key);
        let mut found = self.list_unattached_policies(&state, is_written);
        if keys.is_empty() || keys.iter().any(|key| [MESH_HTTP_ROUTE, MESH_TCP_ROUTE].contains(&key.kind)) {
            found.extend(self.list_denied_gateway_routes(&state).into_iter().filter(|it| is_written(&it.key)));
        }
        found
    }

    /// The result is the same on all replicas.
    pub(super) fn list_denied_gateway_routes(&self, state: &State) -> Vec<Unapplied> {
        let views = state.first_in_each_mesh(MESH_GATEWAY).filter_map(|first| self.running.as_ref()?.view(&first.mesh));
        views.flat_map(|(view, _)| list_denied_routes(&view)).collect()
    }
}
