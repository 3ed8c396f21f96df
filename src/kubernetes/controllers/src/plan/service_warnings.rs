//! Collects the facts for the warnings about a Service.

use std::sync::Arc;

use kubernetes_convert::controllers::{
    MeshServices, ObjectWarning, ServiceWarningFacts, describe_unused_port_names, service_warnings,
};
use kubernetes_convert::objects::{EndpointSliceView, ObjectMeta, PodView, ServiceView};
use model::kinds::dataplane::Dataplane;
use model::registry::DATAPLANE;
use model::{FaultReason, Resource};

use super::Planner;
use crate::view::PortNames;
use crate::view::namespace::{NamespaceView, targets};

/// A Pod with its Dataplane.
pub(super) type MeshedPod<'a> = (&'a PodView, &'a Arc<Resource>);

impl Planner<'_> {
    /// The newest Pod of a Service with a sidecar. It stands for all, because a rollout makes them like that one.
    pub(super) fn newest_meshed_pod<'a>(
        &'a self,
        space: &'a NamespaceView,
        slices: &[&EndpointSliceView],
    ) -> Option<MeshedPod<'a>> {
        let pods = slices.iter().copied().flat_map(targets).filter_map(|name| space.pods.named(name));
        let meshed = pods.filter_map(|pod| Some((pod, self.dataplane_of(pod)?)));
        meshed.max_by_key(|(pod, _)| (&pod.metadata.creation_timestamp, &pod.metadata.name))
    }

    pub(super) fn dataplane_of(&self, pod: &PodView) -> Option<&Arc<Resource>> {
        self.named(DATAPLANE, &format!("{}.{}", pod.metadata.name, pod.metadata.namespace)).next()
    }

    pub(super) fn service_warnings(
        &self,
        space: &NamespaceView,
        service: &ServiceView,
        wanted: &MeshServices,
        newest: Option<MeshedPod<'_>>,
    ) -> Vec<ObjectWarning> {
        let of_endpoints = wanted
            .endpoints_warning
            .map(|note| ObjectWarning { reason: "UnsupportedEndpoints", note: note.to_owned() });
        if wanted.names().next().is_none() {
            return of_endpoints.into_iter().collect();
        }
        let inbounds = newest.and_then(|(_, dataplane)| dataplane.spec()).map_or(&[][..], Dataplane::inbounds);
        let facts = ServiceWarningFacts {
            pod: newest.map(|(pod, _)| pod),
            inbound_ports: inbounds.iter().map(|inbound| inbound.port).collect(),
            services: &space.services,
            node_labels_to_copy: &self.settings.node_labels_to_copy,
        };
        let of_machines = wanted.machines_warning.clone().map(|note| ObjectWarning { reason: "MachinesNotUsed", note });
        service_warnings(service, &facts).into_iter().chain(of_endpoints).chain(of_machines).collect()
    }

    /// The warning that the Service of the separate injector has no ready Pod.
    pub(super) fn find_injector_outage(
        &self,
        service: &ServiceView,
        slices: &[&EndpointSliceView],
    ) -> Option<(FaultReason, String)> {
        let ObjectMeta { namespace, name, labels, .. } = &service.metadata;
        let is_injector = *namespace == self.settings.system_namespace
            && labels.get("app.kubernetes.io/component").is_some_and(|component| component == "injector");
        let is_ready = || slices.iter().flat_map(|slice| &slice.endpoints).any(|it| it.conditions.ready != Some(false));
        (is_injector && !is_ready())
            .then(|| (FaultReason::InjectorUnavailable, format!("the injector {namespace}/{name} has no ready Pod")))
    }

    /// The warnings about a Service in the mesh that `kumactl check` shows.
    pub(super) fn list_service_findings(
        &self,
        service: &ServiceView,
        wanted: &MeshServices,
    ) -> Vec<(FaultReason, String)> {
        let is_listed = self.view.port_names == PortNames::Undecided && wanted.names().next().is_some();
        let of_names = is_listed.then(|| describe_unused_port_names(service)).flatten();
        let of_machines = wanted.machines_warning.clone().map(|note| (FaultReason::NoMatch, note));
        of_names.map(|note| (FaultReason::PortNamesNotUsed, note)).into_iter().chain(of_machines).collect()
    }
}
