//! Collects the facts about callers that strict mTLS refuses.

use std::collections::BTreeMap;
use std::sync::Arc;

use kubernetes_convert::controllers::{
    RefusalFacts, RefusedCallers, StrictPorts, is_scraped, pod_refusal, service_refusals,
};
use kubernetes_convert::objects::{PodView, ServiceView};
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_identity::has_identity;
use model::kinds::mesh_metric::MetricConf;
use model::registry::{MESH_IDENTITY, MESH_METRIC, MESH_TLS};
use model::{Kind, Resource};
use policy::{MeshRules, PolicySet, ProxySubject, Rules, Shadow};

use super::Planner;
use super::service_warnings::MeshedPod;

/// The refused callers of a Service or Pod, and the mesh of the sidecars that refuse them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals {
    pub(crate) mesh: Arc<str>,
    pub(crate) callers: Vec<RefusedCallers>,
}

impl Planner<'_> {
    /// It does not matter whether the Service is in the mesh: its Pods refuse the calls.
    pub(super) fn service_refusals(&self, service: &ServiceView, newest: Option<MeshedPod<'_>>) -> Refusals {
        let Some((pod, dataplane)) = newest.filter(|_| self.view.has_outside_callers(service)) else {
            return Refusals::default();
        };
        let mesh = Arc::clone(&dataplane.key.mesh);
        let mut is_meshed = BTreeMap::new();
        let outside = self.view.callers.calls(service).filter(|(_, addresses)| {
            !*is_meshed
                .entry(*addresses)
                .or_insert_with(|| addresses.iter().any(|it| self.is_meshed_address(it, &mesh)))
        });
        let calls: Vec<_> = outside.map(|(call, _)| call).collect();
        Refusals { mesh, callers: service_refusals(service, &calls, &self.refusal_facts(pod, dataplane)) }
    }

    pub(super) fn pod_refusals(&self, pod: &PodView) -> Refusals {
        let Some(dataplane) = self.dataplane_of(pod).filter(|_| is_scraped(&pod.metadata)) else {
            return Refusals::default();
        };
        let callers = Vec::from_iter(pod_refusal(&self.refusal_facts(pod, dataplane)));
        Refusals { mesh: Arc::clone(&dataplane.key.mesh), callers }
    }

    fn refusal_facts<'a>(&self, pod: &'a PodView, dataplane: &Resource) -> RefusalFacts<'a> {
        let mut prometheus = self.view.callers.prometheus().filter_map(|key| self.state.get(key));
        RefusalFacts {
            pod,
            strict: self.strict_ports(dataplane).unwrap_or_default(),
            has_meshed_prometheus: prometheus.any(|it| self.uses_mtls(it, &dataplane.key.mesh)),
        }
    }

    /// Whether this is the address of a Service with a Pod that calls with mTLS.
    fn is_meshed_address(&self, address: &str, mesh: &str) -> bool {
        self.view.namespaces.values().any(|space| {
            space.services.iter().filter(|service| service.has_address(address)).any(|service| {
                let pods = space.pods.iter().filter(|pod| service.selects(&pod.metadata.labels, &[]));
                pods.filter_map(|pod| self.dataplane_of(pod)).any(|dataplane| self.uses_mtls(dataplane, mesh))
            })
        })
    }

    fn uses_mtls(&self, dataplane: &Resource, mesh: &str) -> bool {
        *dataplane.key.mesh == *mesh && has_identity(self.state.in_mesh(MESH_IDENTITY, mesh), dataplane)
    }

    /// The ports on which a proxy requires mTLS; `None` if the proxy has no identity.
    fn strict_ports(&self, dataplane: &Resource) -> Option<StrictPorts> {
        let mesh = &*dataplane.key.mesh;
        let spec = dataplane.spec::<Dataplane>().filter(|_| self.uses_mtls(dataplane, mesh))?;
        let subject = ProxySubject::read(dataplane).ok()?;
        let tls = self.rules(MESH_TLS, mesh, &subject);
        let networking = spec.networking.as_ref()?;
        let inbounds =
            spec.inbounds().iter().map(|it| (it.port, !tls.is_permissive(networking.inbound_address(it), it.port)));
        let mut listeners: BTreeMap<_, _> = inbounds.collect();
        let others = !tls.are_other_ports_permissive(listeners.values().any(|is_strict| *is_strict));
        // MeshTLS does not apply to the listeners of zone proxies, nor to those of a MeshMetric.
        let metrics = self.rules(MESH_METRIC, mesh, &subject).proxy.and_then(|it| it.conf.typed::<MetricConf>().ok());
        let metrics_ports = metrics.iter().flat_map(|conf| conf.prometheus_ports()).map(u32::from);
        for port in metrics_ports.chain(spec.listeners().iter().map(|listener| listener.port)) {
            listeners.entry(port).or_insert(false);
        }
        Some(StrictPorts { listeners, others })
    }

    fn rules(&self, kind: Kind, mesh: &str, subject: &ProxySubject) -> Rules {
        let policies = PolicySet::new(kind, self.state.in_mesh(kind, mesh));
        MeshRules::new(Arc::new(policies), Arc::default()).rules(subject, Shadow::Excluded)
    }
}
