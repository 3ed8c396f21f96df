//! The status of MeshServices: identities, mTLS readiness, and number and health of dataplanes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdSet;
use model::kinds::conditions::ConditionStatus;
use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::mesh_identity::{
    self, IdentityRequirement, MeshIdentity, MeshIdentityStatus, ProviderType, best_match,
};
use model::kinds::mesh_service::{
    DataplaneProxies, EndpointState, MeshService, MeshServiceStatus, MeshServiceTls, ServiceEndpoints, ServiceIdentity,
    ServiceIdentityType, ServiceState, TlsStatus,
};
use model::kinds::mesh_trust::MeshTrust;
use model::registry::{DATAPLANE, MESH_IDENTITY, MESH_TRUST};
use model::transition::Transition;
use model::{Key, Labels, Resource, Spec};

use super::super::pass::Pass;
use super::super::selectors::{selects, serves_all_ports};
use super::super::settings::ControllerSettings;
use super::capacity::{CapacityTimers, count_capacity};
use super::count_pacer::CountPacer;
use crate::identities::mesh_ca::{self, has_provider};
use crate::identities::transitions::list_ready_identities;

/// Updates state, identities and status of local MeshServices.
pub fn reconcile(pass: &mut Pass, settings: &ControllerSettings, pacer: &mut CountPacer, timers: &mut CapacityTimers) {
    let mut by_mesh: BTreeMap<Arc<str>, MeshIdentities<'_>> = BTreeMap::new();
    for key in pass.work_set().services.clone() {
        let Some(service) = pass.state().get(&key).filter(|s| s.is_local()).cloned() else { continue };
        let Some(spec) = service.spec::<MeshService>() else { continue };
        let mesh_identities =
            by_mesh.entry(Arc::clone(&key.mesh)).or_insert_with(|| MeshIdentities::new(pass, &key.mesh, settings));
        let mut selected = selected(pass, &key.mesh, spec);
        let listed = ServiceEndpoints::dataplanes_of(&service);
        selected.retain(|dataplane| !listed.contains(&*dataplane.key.name));
        selected
            .extend(listed.iter().filter_map(|name| pass.state().get(&Key::new(DATAPLANE, &key.mesh, name))).cloned());
        let ready = ready_pods(pass, &service);
        let mut proxies = DataplaneProxies::default();
        for dataplane in &selected {
            proxies.total += 1;
            proxies.connected += u32::from(pass.state().is_proxy_online(&dataplane.key));
            let is_ready = match &ready {
                Some(ready) => ready.contains(&*dataplane.key.name),
                None => dataplane.spec::<Dataplane>().is_some_and(|d| serves_all_ports(spec, d)),
            };
            proxies.healthy += u32::from(is_ready && Presence::from_dataplane(dataplane) == Presence::Serving);
        }
        let state = if proxies.healthy > 0 { ServiceState::Available } else { ServiceState::Unavailable };
        let identities = mesh_identities.identities_of(&selected, &spec.identities);
        let has_new_spec = state != spec.state || identities != spec.identities;
        if has_new_spec {
            let spec = MeshService { state, identities, ..spec.clone() };
            match Spec::from_typed(spec) {
                Ok(spec) => pass.put(service.key.clone(), service.meta.labels.clone(), spec, None),
                Err(error) => pass.report_error(format!("{}: {error}", service.key)),
            }
        }
        let mut status = service.status::<MeshServiceStatus>().cloned().unwrap_or_default();
        let tls = MeshServiceTls { status: Some(mesh_identities.tls(&status, &selected)) };
        // `kumactl check` needs to know whether a service has any instance.
        let is_urgent = has_new_spec || tls != status.tls || proxies.total.min(status.dataplane_proxies.total) == 0;
        let capacity = count_capacity(pass, &service, &selected, proxies.healthy);
        let lacks_instances = [capacity, status.capacity].iter().flatten().any(|it| it.ready < it.expected);
        let moves_calls = capacity != status.capacity && lacks_instances;
        if (proxies, capacity) != (status.dataplane_proxies, status.capacity)
            && (is_urgent || moves_calls || pacer.allows_write(pass, &key))
        {
            status.dataplane_proxies = proxies;
            status.capacity = capacity;
        }
        status.published_capacity = timers.publish(pass, &key, &status);
        status.tls = tls;
        pass.put_status(&service.key, status);
    }
}

/// The Dataplanes that Kubernetes lists as ready, and that have their ports; `None` if their own state decides. It does for a
/// headless service, which also gets calls while its Pod is not ready.
fn ready_pods<'a>(pass: &Pass, service: &'a Resource) -> Option<BTreeSet<&'a str>> {
    let is_headless = service.label(model::labels::IS_HEADLESS_SERVICE) == Some("true");
    let listed = ServiceEndpoints::from_service(service).filter(|listed| !listed.partial && !is_headless)?;
    let ready = listed.pods.iter().filter(|pod| pod.state <= EndpointState::Joining).filter(|pod| {
        let dataplane = pass.state().get(&Key::new(DATAPLANE, &service.key.mesh, &pod.name)).and_then(|it| it.spec());
        dataplane.is_some_and(|dataplane| pod.ports.values().all(|port| pod.is_served_by(dataplane, *port)))
    });
    Some(ready.map(|pod| pod.name.as_str()).collect())
}

/// The MeshIdentities and trust domains of a mesh.
struct MeshIdentities<'a> {
    /// Identities that have been ready before.
    were_ready: BTreeSet<Key>,
    identities: Vec<Arc<Resource>>,
    /// Announcements for the identities that are gone, and whose certificates late proxies still have.
    former: Vec<Arc<Resource>>,
    transition: Option<Transition>,
    requirement: IdentityRequirement,
    trust_domains: BTreeSet<String>,
    zone: &'a str,
}

/// The dataplanes of a service, by name.
pub(super) fn selected(pass: &Pass, mesh: &Arc<str>, service: &MeshService) -> Vec<Arc<Resource>> {
    let selector = &service.selector;
    let names = match (&selector.dataplane_ref, &selector.dataplane_labels) {
        (Some(reference), _) => OrdSet::unit(reference.name.as_str().into()),
        (None, Some(labels)) => pass.index().dataplanes(mesh, labels.match_labels.as_ref().unwrap_or(&Labels::new())),
        (None, None) => OrdSet::new(),
    };
    let key = |name: &Arc<str>| Key { kind: DATAPLANE, mesh: Arc::clone(mesh), name: Arc::clone(name) };
    let found = names.iter().filter_map(|name| pass.state().get(&key(name)));
    found.filter(|dataplane| selects(service, dataplane)).cloned().collect()
}

impl<'a> MeshIdentities<'a> {
    fn new(pass: &Pass, mesh: &str, settings: &'a ControllerSettings) -> Self {
        let trusts = pass.state().in_mesh(MESH_TRUST, mesh);
        let identities = pass.in_mesh(MESH_IDENTITY, mesh);
        let were_ready = identities.iter().filter(|identity| mesh_ca::was_ready(pass.state(), identity));
        let transition = pass.state().record(&Transition::record(mesh, false));
        let changing = transition.as_ref().filter(|transition| transition.find_step().is_some());
        let former = changing
            .map(|it| it.list_former_identities(mesh, &list_ready_identities(pass.state(), mesh, &settings.zone)));
        Self {
            former: former.unwrap_or_default(),
            transition,
            were_ready: were_ready.map(|identity| identity.key.clone()).collect(),
            identities,
            requirement: IdentityRequirement::read(mesh, |key| pass.state().get(key)),
            trust_domains: trusts.filter_map(|r| Some(r.spec::<MeshTrust>()?.trust_domain.clone())).collect(),
            zone: &settings.zone,
        }
    }

    /// Whether a dataplane lacks an identity that it must have. Its proxy keeps the certificate that it has, and gets no other.
    fn is_lost(&self, dataplane: &Resource) -> bool {
        self.requirement.applies_to(dataplane)
            && !best_match(&self.identities, &dataplane.meta.labels).is_some_and(|best| has_provider(best))
    }

    /// The SPIFFE IDs that the ready identities give to the dataplanes. The `stored` ones stay while an identity is lost.
    fn identities_of(&self, dataplanes: &[Arc<Resource>], stored: &[ServiceIdentity]) -> Vec<ServiceIdentity> {
        let mut ids = BTreeSet::new();
        if dataplanes.iter().any(|dataplane| self.is_lost(dataplane)) {
            ids.extend(stored.iter().filter(|id| id.kind == ServiceIdentityType::SpiffeId).map(|id| id.value.clone()));
        }
        for identity in self.identities.iter().filter(|i| self.is_ready(i, true)).chain(&self.former) {
            for dataplane in dataplanes.iter().filter(|d| mesh_identity::selects(identity, &d.meta.labels)) {
                let labels = &dataplane.meta.labels;
                // Most instances have the same ID, and it must be granted to only one of them.
                if mesh_identity::spiffe_id(identity, labels, self.zone).is_ok_and(|id| !ids.contains(&id)) {
                    ids.extend(mesh_identity::accepted_id(identity, dataplane, labels, self.zone));
                }
            }
        }
        ids.into_iter().map(|value| ServiceIdentity { kind: ServiceIdentityType::SpiffeId, value }).collect()
    }

    /// Callers use mTLS when the terms in use say so for all instances. After that, only a transition makes them use plaintext
    /// again: an instance that joins without an identity does not.
    fn tls(&self, status: &MeshServiceStatus, dataplanes: &[Arc<Resource>]) -> TlsStatus {
        let is_encrypted =
            |proxy: &Resource| self.transition.as_ref().is_none_or(|it| it.used.encrypted.contains(&proxy.meta.labels));
        let is_off = match &self.transition {
            Some(Transition { used, former, .. }) => {
                let was_encrypted =
                    |proxy: &Resource| former.iter().any(|it| it.encrypted.contains(&proxy.meta.labels));
                used.encrypted.is_empty()
                    || !dataplanes.iter().any(|it| is_encrypted(it)) && dataplanes.iter().any(|it| was_encrypted(it))
            }
            None => self.identities.is_empty() && self.requirement == IdentityRequirement::None,
        };
        let is_new = status.tls.status.is_none();
        let was_ready = status.tls.status == Some(TlsStatus::Ready);
        if !is_off && (was_ready || dataplanes.iter().all(|it| is_encrypted(it) && self.takes_mtls(it, is_new))) {
            TlsStatus::Ready
        } else {
            TlsStatus::NotReady
        }
    }

    /// Whether the identity of the dataplane is ready and its trust domain is trusted. For a new service any matching one
    /// counts, because a proxy keeps its certificate while a better match is not ready.
    fn takes_mtls(&self, dataplane: &Resource, is_new_service: bool) -> bool {
        let best = best_match(&self.identities, &dataplane.meta.labels);
        // Its proxy gets no configuration without a certificate, so whoever answers in plain text is somebody else.
        if is_new_service && (best.is_some_and(|best| has_provider(best)) || self.requirement.applies_to(dataplane)) {
            return true;
        }
        let Some(best) = best else { return false };
        self.identities.iter().filter(|identity| is_new_service || identity.key == best.key).any(|identity| {
            let Some(spec) = identity.spec::<MeshIdentity>() else { return false };
            let is_spire = spec.provider.as_ref().is_some_and(|p| p.kind == ProviderType::Spire);
            let is_trusted = || {
                mesh_identity::trust_domain(identity, self.zone)
                    .is_ok_and(|domain| self.trust_domains.contains(&domain))
            };
            mesh_identity::selects(identity, &dataplane.meta.labels)
                && self.is_ready(identity, false)
                && (is_spire || is_trusted())
        })
    }

    /// Whether an identity is ready, or has been: dataplanes keep their certificates and SPIFFE IDs while
    /// a CA is replaced. `or_partly` accepts identities that only provide SPIFFE IDs.
    fn is_ready(&self, identity: &Resource, or_partly: bool) -> bool {
        let ready = identity.status::<MeshIdentityStatus>().and_then(|s| s.condition("Ready"));
        self.were_ready.contains(&identity.key)
            || ready.is_some_and(|c| c.status == ConditionStatus::True || (or_partly && c.reason == "PartiallyReady"))
    }
}
