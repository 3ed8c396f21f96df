//! The step of the ports of one service that change between TCP and HTTP.

use std::collections::BTreeMap;

use model::kinds::dataplane::{Dataplane, Presence};
use model::kinds::mesh_service::{MeshService, MeshServiceStatus, ProtocolChange, ServiceEndpoints};
use model::registry::DATAPLANE;
use model::{Key, Resource, Spec};
use store::{State, Txn};

use super::late_proxies::Audience;

/// The changes that wait, by section name.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ProtocolWait(BTreeMap<String, ProtocolChange>);

impl ProtocolWait {
    /// `None` unless a change waits.
    pub(super) fn read(service: &Resource) -> Option<Self> {
        let mut changes = ProtocolChange::list(service)?.clone();
        changes.retain(|_, change| !change.acknowledged);
        (!changes.is_empty()).then_some(Self(changes))
    }

    fn waits_for_callers(&self) -> bool {
        self.0.values().any(|change| change.from_http)
    }

    pub(super) fn choose_audience(&self) -> Audience {
        Audience { has_deleted: self.waits_for_callers(), ..Audience::default() }
    }

    /// Whether the controllers of Kubernetes have made the inbounds behind these ports HTTP. Those of machines need no write.
    pub(super) fn is_prepared(&self, state: &State, service: &Resource) -> bool {
        let Some(listed) = ServiceEndpoints::from_service(service) else { return true };
        self.0.keys().flat_map(|section| listed.list_for_port(section)).all(|(pod, port)| {
            let dataplane = state.spec::<Dataplane>(&Key::new(DATAPLANE, &service.key.mesh, &pod.name));
            let mut inbounds = dataplane.into_iter().flat_map(Dataplane::inbounds);
            inbounds.all(|inbound| inbound.port != u32::from(port) || inbound.parsed_protocol().is_http())
        })
    }

    /// Whether the step waits for the proxy with this name. An instance that gets no calls has the step before it gets any.
    pub(super) fn concerns(&self, state: &State, service: &Resource, proxy: &str) -> bool {
        let is_instance = |dataplane: &Resource| {
            service.spec::<MeshService>().is_some_and(|spec| controllers::selectors::selects(spec, dataplane))
                || ServiceEndpoints::dataplanes_of(service).contains(proxy)
        };
        let dataplane = state.get(&Key::new(DATAPLANE, &service.key.mesh, proxy));
        self.waits_for_callers()
            || dataplane.is_some_and(|it| Presence::from_dataplane(it) != Presence::Pending && is_instance(it))
    }

    /// Names the step, and what holds until its end.
    pub(super) fn describe_step(&self) -> String {
        let ports = model::names::list_first(self.0.keys(), 4);
        if self.waits_for_callers() {
            format!("step 1 of 2: the instances keep HTTP on the port {ports} until all callers use TCP")
        } else {
            format!("step 1 of 2: callers keep TCP for the port {ports} until all instances use HTTP")
        }
    }

    /// Marks the changes as acknowledged in the newest version of the service, whose status changes for many reasons.
    pub(super) fn acknowledge(&self, state: &State, key: &Key) -> Option<Txn> {
        let service = state.get(key).filter(|service| Self::read(service).as_ref() == Some(self))?;
        let mut status = service.status::<MeshServiceStatus>()?.clone();
        status.endpoints.as_mut()?.protocol_changes.values_mut().for_each(|change| change.acknowledged = true);
        let txn = Txn::new().require_version(key.clone(), service.meta.version);
        Some(txn.put_status(key.clone(), Spec::from_typed(status).ok()?))
    }
}
