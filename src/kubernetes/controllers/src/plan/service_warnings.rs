//! Collects the facts for the warnings about a Service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubernetes_convert::controllers::{MeshServices, ObjectWarning, ServiceWarningFacts, service_warnings};
use kubernetes_convert::objects::ServiceView;
use model::Resource;
use model::kinds::mesh_service::{MeshServiceStatus, TlsStatus};
use model::kinds::mesh_tls::{TlsConf, TlsMode};
use model::registry::{DATAPLANE, MESH_TLS};
use policy::{InboundKey, MeshRules, PolicySet, ProxySubject, Shadow};

use super::Planner;
use crate::view::NamespaceView;

impl Planner<'_> {
    /// `stored` are the MeshServices of the Service. Its newest Pod stands for all, because a rollout makes them like that one.
    pub(super) fn service_warnings(
        &self,
        space: &NamespaceView,
        service: &ServiceView,
        wanted: &MeshServices,
        stored: &[&Arc<Resource>],
    ) -> Vec<ObjectWarning> {
        let of_endpoints = wanted
            .endpoints_warning
            .map(|note| ObjectWarning { reason: "UnsupportedEndpoints", note: note.to_owned() });
        if wanted.names().next().is_none() {
            return of_endpoints.into_iter().collect();
        }
        let slices = space.slices.iter().filter(|slice| slice.is_of(&service.metadata.name));
        let listed: BTreeSet<_> = slices.flat_map(crate::work::targets).collect();
        let meshed = space.pods.iter().filter(|pod| listed.contains(&*pod.metadata.name)).filter_map(|pod| {
            Some((pod, self.named(DATAPLANE, &format!("{}.{}", pod.metadata.name, pod.metadata.namespace)).next()?))
        });
        let newest = meshed.max_by_key(|(pod, _)| (&pod.metadata.creation_timestamp, &pod.metadata.name));
        let may_refuse = service.spec.exposed_by().is_some() && stored.iter().any(|service| uses_mtls(service));
        let facts = ServiceWarningFacts {
            pod: newest.map(|(pod, _)| pod),
            requires_mtls: newest.map(|(_, dataplane)| self.requires_mtls(dataplane, may_refuse)).unwrap_or_default(),
            services: &space.services,
            node_labels_to_copy: &self.settings.node_labels_to_copy,
        };
        service_warnings(service, &facts).into_iter().chain(of_endpoints).collect()
    }

    /// For each inbound port. Policies are matched only if the Service has clients that it `may_refuse`.
    fn requires_mtls(&self, dataplane: &Resource, may_refuse: bool) -> BTreeMap<u32, bool> {
        let Ok(subject) = ProxySubject::read(dataplane) else { return BTreeMap::new() };
        let rules = may_refuse.then(|| {
            let policies = PolicySet::new(MESH_TLS, self.state.in_mesh(MESH_TLS, &dataplane.key.mesh));
            MeshRules::new(Arc::new(policies), Arc::default()).rules(&subject, Shadow::Excluded)
        });
        let mode = |inbound: &InboundKey| {
            rules.as_ref()?.inbound(&inbound.address, inbound.port)?.catch_all().typed::<TlsConf>().ok()?.mode.clone()
        };
        subject.inbounds().map(|(it, _)| (it.port, may_refuse && mode(it) != Some(TlsMode::Permissive))).collect()
    }
}

/// Whether it is a MeshService whose sidecars have identities.
pub(crate) fn uses_mtls(resource: &Resource) -> bool {
    resource.status::<MeshServiceStatus>().is_some_and(|status| status.tls.status == Some(TlsStatus::Ready))
}
