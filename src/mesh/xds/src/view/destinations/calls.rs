//! Where the routes, the load balancing and the drains of a caller send its calls in this view.

use model::kinds::mesh_drain::DrainConf;
use model::kinds::target_ref::BackendRef;
use model::registry::{
    MESH_DRAIN, MESH_EXTERNAL_SERVICE, MESH_LOAD_BALANCING_STRATEGY, MESH_MULTI_ZONE_SERVICE, MESH_SERVICE, ROUTES,
};
use model::{Kri, Timestamp};
use policy::backend::list_in_route;
use policy::{Rules, Shadow};

use crate::generators::outbound::DestinationPort;
use crate::names::port_of_cluster;
use crate::policies::destinations::{Backend, Destinations, keep_failover};
use crate::policies::locality::{LocalityPlan, LocalityRules, PlannedZone, list_route_zones};
use crate::view::{DataplaneEntry, Details, MeshView};

impl Destinations for MeshView {
    fn port(&self, kri: &Kri) -> Option<DestinationPort> {
        Some(MeshView::port(self, kri)?.port.clone())
    }

    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri> {
        let kri = self
            .settings()
            .referrer(namespace, Some(called))
            .resolve(backend, self.policies().destinations())
            .ok()?
            .kri;
        let only_port = MeshView::port(self, &kri).filter(|_| kri.kind == MESH_SERVICE && kri.section.is_empty());
        Some(only_port.map_or(kri, |port| port.port.kri.clone()))
    }

    fn list_members(&self, service: &Kri) -> &[Kri] {
        match self.destination(service).map(|it| &it.details) {
            Some(Details::MultiZone(members)) => members,
            _ => &[],
        }
    }
}

impl MeshView {
    /// The clusters among which a caller divides its calls to a port, with their weights. There are several only for a route to
    /// which [`keep_failover`] applies.
    pub fn list_zone_clusters(&self, caller: &DataplaneEntry, port: &DestinationPort) -> Vec<(String, u32)> {
        let called = Backend { name: port.kri.clone(), port: port.clone(), weight: 1, variant: None };
        let kinds = ROUTES.into_iter().filter(|_| port.kri.kind == MESH_MULTI_ZONE_SERVICE);
        let routes =
            kinds.filter_map(|kind| Some(self.policies().rules_for(kind)?.rules(&caller.subject, Shadow::Excluded)));
        let mut backends = Vec::new();
        for item in routes.filter_map(|rules| rules.to.compute(&port.kri)?.origin.last().cloned()).take(1) {
            let written = list_in_route(&item.policy.spec.to[item.rule_index].conf).filter(|it| it.weight > 0);
            backends
                .extend(written.filter_map(|it| Backend::resolve(self, &item.policy.kri.namespace, &port.kri, &it)));
        }
        keep_failover(self, &called, &mut backends);
        backends.retain(|backend| backend.variant.is_some());
        let clusters = if backends.is_empty() { std::slice::from_ref(&called) } else { &backends };
        clusters.iter().map(|backend| (backend.name_cluster().to_string(), backend.weight)).collect()
    }

    /// How a caller divides the calls of one of its clusters among zones. Empty if the port has no endpoints.
    pub fn plan_zones(&self, caller: &DataplaneEntry, cluster: &str) -> Vec<PlannedZone> {
        let Some(port) = Kri::parse(port_of_cluster(cluster)).and_then(|kri| self.port(&kri)) else {
            return Vec::new();
        };
        let [balancing, drains] = [MESH_LOAD_BALANCING_STRATEGY, MESH_DRAIN]
            .map(|kind| Some(self.policies().rules_for(kind)?.rules(&caller.subject, Shadow::Excluded)));
        let destination = &port.port.kri;
        let rules = LocalityRules {
            zone: &self.settings().zone,
            labels: &caller.resource.meta.labels,
            destination,
            conf: balancing.and_then(|rules| rules.to.for_destination(destination)?.conf.typed().ok()),
            drains: self.list_drains(drains.as_ref(), destination),
            route_zones: list_route_zones(cluster),
        };
        let has_identity = self.gets_certificate(caller);
        let usable = port.endpoints.endpoints.iter().filter(|it| has_identity || it.remote_zone().is_none());
        LocalityPlan::compute(&rules, usable, &port.endpoints.capacities).list_zones()
    }

    /// The MeshDrains among the rules of a caller that apply to a destination, oldest first.
    pub(crate) fn list_drains<'a>(&self, rules: Option<&'a Rules>, destination: &Kri) -> Vec<&'a DrainConf> {
        let mut policies =
            Vec::from_iter(rules.into_iter().flat_map(|rules| rules.policies.iter()).map(|it| &it.resource));
        // The version in a stage or in a dry run has no time, because it is not stored yet.
        policies.sort_by_key(|it| (it.meta.modification_time == Timestamp::UNIX_EPOCH, it.meta.modification_time));
        let drains = policies.into_iter().filter_map(|policy| DrainConf::from_policy(policy));
        drains.filter(|drain| self.is_drained_service(drain, destination)).collect()
    }

    /// Whether a drain names a service, one of its members, or a MeshMultiZoneService that it is part of.
    pub fn is_drained_service(&self, drain: &DrainConf, service: &Kri) -> bool {
        let has_other_name = || match self.destination(service).map(|it| &it.details) {
            Some(Details::MultiZone(members)) => members.iter().any(|member| drain.has_service(member)),
            _ => self.list_multi_zone_services(&service.with_section("")).any(|parent| drain.has_service(&parent.kri)),
        };
        service.kind != MESH_EXTERNAL_SERVICE && (drain.has_service(service) || has_other_name())
    }
}
