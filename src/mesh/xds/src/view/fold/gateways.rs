//! Passes changes of MeshGateways and their Secrets on to their instances, and changes of their routes to the backends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::references::secrets_read_for;
use model::registry::MESH_HTTP_ROUTE;
use policy::Policy;
use policy::backend::list_in_policy;
use policy::target_ref::service_kind;

use super::Fold;
use crate::policies::destinations::Destinations;
use crate::view::{Destination, Details, GatewayEntry, MeshView};

impl Fold<'_> {
    pub(super) fn refresh_gateways(&mut self) {
        let mut instances = BTreeMap::new();
        for key in std::mem::take(&mut self.stale_gateways) {
            let read = self.view.resource(&key).map(|resource| GatewayEntry::read(resource, &self.view, self.before));
            let previous = self.view.gateways.remove(&key);
            match read {
                Some(Ok(gateway)) => self.view.gateways.extend([(key.clone(), Arc::new(gateway))]),
                Some(Err(why)) => self.view.invalid.extend([(key.clone(), why.to_string())]),
                None => {}
            }
            let claiming =
                previous.iter().chain(self.view.gateways.get(&key)).flat_map(|it| self.view.list_claiming(it));
            instances.extend(claiming.map(|entry| (entry.resource.key.clone(), Arc::clone(&entry.resource))));
        }
        instances.iter().for_each(|(key, resource)| self.dataplane(key, Some(resource)));
    }

    /// Reads the routes again whose `basicAuth` names a changed Secret.
    pub(super) fn refresh_routes_with_users(&mut self) {
        let routes = self.view.list_kind(MESH_HTTP_ROUTE).take_while(|_| !self.secrets.is_empty());
        let stale = routes.filter(|route| secrets_read_for(route).iter().any(|key| self.secrets.contains(&key.name)));
        for route in Vec::from_iter(stale.cloned()) {
            self.set_policy(&route.key, Some(&route));
        }
    }

    /// Marks the sidecars for which [`MeshView::is_behind_gateway`] may have changed. `policies` are the changed ones.
    pub(super) fn touch_gateway_backends(&mut self, policies: &[Arc<Policy>]) {
        let routes = policies.iter().filter(|policy| policy.spec.is_gateway_route);
        let targets = Vec::from_iter(routes.flat_map(|route| list_in_policy(route)).map(|backend| backend.target));
        let changed = &self.for_scopes.destinations;
        for [view, other] in [[self.before, &self.view], [&self.view, self.before]] {
            let named = targets.iter().filter_map(|it| Some((service_kind(&it.kind)?, it.labels.as_ref()?)));
            let named = named.flat_map(|(kind, labels)| view.policies.destinations().select(kind, labels));
            let keys = BTreeSet::from_iter(named.map(|it| it.resource.key.clone()).chain(changed.iter().cloned()));
            let services =
                keys.iter().filter_map(|key| view.destinations.get(key)).flat_map(|it| with_members(view, it));
            for service in services.filter(|service| view.is_published(service)) {
                let Details::Service { selector, .. } = &service.details else { continue };
                let dataplanes = view.selected_dataplanes(selector);
                dataplanes.iter().filter(|it| !other.is_behind_gateway(it)).for_each(|it| self.touched.add(it.name()));
            }
        }
    }
}

fn with_members<'a>(view: &'a MeshView, destination: &'a Destination) -> impl Iterator<Item = &'a Destination> {
    let members = view.list_members(&destination.kri);
    members.iter().filter_map(|kri| view.destinations.by_kri(kri)).map(|member| &**member).chain([destination])
}
