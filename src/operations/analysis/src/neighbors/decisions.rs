//! Decides about the calls that end at the proxies of this zone.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{AccessReason, CallParty, MissingPermission, Neighbor, PortDecision};
use model::labels::{DISPLAY_NAME, NAMESPACE, WORKLOAD, ZONE};
use model::{Kri, Labels, sni};
use xds::MeshView;
use xds::view::{Destination, Details, Port};

use super::participants::Participants;
use super::report::Neighbors;
use crate::callers::{WITHOUT_PROXY, named_ids};
use crate::explain::server::{Instance, instances};
use crate::permissions::{CallerIdentity, InboundAccess};
use crate::policy_field::namespaced_name;

/// The decisions of this zone about the calls to a service and from it.
pub fn decide(view: &MeshView, service: &Kri, participants: &Participants) -> Neighbors {
    let callers = view.destination(service).map(|service| callers(view, service, participants));
    let callees = view.destinations().filter_map(|called| callee(view, called, participants));
    Neighbors { callers: callers.unwrap_or_default(), callees: callees.collect() }
}

fn callers(view: &MeshView, service: &Destination, participants: &Participants) -> Vec<Neighbor> {
    let ports: Vec<_> = service.ports.iter().map(|port| ServedPort::new(view, service, port)).collect();
    let neighbor = |party: CallParty| {
        let decisions = ports.iter().flat_map(|port| port.decide(&party)).collect();
        Neighbor::new(party, decisions)
    };
    let workloads = participants.workloads.iter().cloned().map(neighbor).filter(|it| !it.decisions.is_empty());
    // Anything can be named in a permission. It matters here only if a rule of this service matches it.
    let others = other_callers(view, participants).into_iter().map(neighbor).filter(|it| {
        let is_plaintext = it.party.spiffe_id.is_none();
        it.decisions.iter().any(|PortDecision { access, .. }| match is_plaintext {
            true => access.allowed,
            false => access.rule.is_some() || it.party.service.is_some(),
        })
    });
    workloads.chain(others).collect()
}

/// Services of zones that were not asked, identities in permissions, and clients without a proxy.
fn other_callers(view: &MeshView, participants: &Participants) -> Vec<CallParty> {
    let mut others = BTreeMap::new();
    for id in named_ids([view]) {
        others.insert(id.clone(), CallParty { name: id, ..CallParty::default() });
    }
    for service in view.destinations().filter(|service| !service.is_local) {
        if let Details::Service { spiffe_ids, .. } = &service.details {
            others.extend(spiffe_ids.iter().map(|id| (id.clone(), party_of(service))));
        }
    }
    for id in participants.workloads.iter().flat_map(|it| &it.spiffe_id) {
        others.remove(id);
    }
    let others = others.into_iter().map(|(id, party)| CallParty { spiffe_id: Some(id), ..party });
    others.chain([CallParty { name: WITHOUT_PROXY.to_owned(), ..CallParty::default() }]).collect()
}

fn callee(view: &MeshView, called: &Destination, participants: &Participants) -> Option<Neighbor> {
    let mut decisions: Option<BTreeSet<_>> = None;
    for port in &called.ports {
        let kri = called.port_kri(port).to_string();
        let mut served = None;
        for (caller, _) in participants.own.iter().filter(|(_, scope)| scope.contains(&kri)) {
            let served = served.get_or_insert_with(|| ServedPort::new(view, called, port));
            decisions.get_or_insert_default().extend(served.decide(caller));
        }
    }
    decisions.map(|decisions| Neighbor::new(party_of(called), decisions))
}

fn party_of(Destination { kri, .. }: &Destination) -> CallParty {
    let service = Some(kri.to_string());
    CallParty { name: namespaced_name(kri), zone: kri.zone.to_string(), service, ..CallParty::default() }
}

/// A port of a service, with the distinct rules of its proxies in this zone.
struct ServedPort {
    kri: String,
    number: u16,
    zone: String,
    server_name: Option<String>,
    is_external: bool,
    servers: Vec<(InboundAccess, MissingPermission)>,
}

impl ServedPort {
    fn new(view: &MeshView, service: &Destination, port: &Port) -> Self {
        let kri = service.port_kri(port);
        let server_name = sni::server_name(&kri).ok();
        let is_external = matches!(service.details, Details::External(_));
        let mut distinct = BTreeMap::new();
        for instance in instances(view, service, port).into_values() {
            let Some(access) = InboundAccess::all(view, instance.entry).remove(&instance.inbound) else { continue };
            let access = access.for_service(instance.service);
            let section = instance.entry.subject.inbounds().find(|(key, _)| **key == instance.inbound);
            let permission = MissingPermission {
                labels: target_labels(&instance),
                section_name: section.map(|(_, name)| name.to_string()).unwrap_or_default(),
                sni: server_name.clone().filter(|_| is_external),
            };
            distinct.entry((access.class(), permission)).or_insert(access);
        }
        let servers = distinct.into_iter().map(|((_, permission), access)| (access, permission)).collect();
        let zone = view.settings().zone.to_string();
        Self { kri: kri.to_string(), number: port.number, zone, server_name, is_external, servers }
    }

    fn decide(&self, caller: &CallParty) -> Vec<PortDecision> {
        // A proxy uses the egress of its own zone.
        if self.is_external && !caller.zone.is_empty() && caller.zone != self.zone {
            return Vec::new();
        }
        let caller =
            CallerIdentity { spiffe_id: caller.spiffe_id.as_deref(), server_name: self.server_name.as_deref() };
        let decision = |(access, permission): &(InboundAccess, MissingPermission)| {
            let access = access.decide(caller);
            PortDecision {
                kri: self.kri.clone(),
                port: self.number,
                zone: self.zone.clone(),
                message: access.to_string(),
                missing: (access.reason == AccessReason::NoPermission).then(|| permission.clone()),
                access,
            }
        };
        self.servers.iter().map(decision).collect()
    }
}

/// Labels that select the present and future instances of a service, in its zone and namespace only. They are never empty,
/// which would select all proxies.
fn target_labels(Instance { entry, service, .. }: &Instance<'_>) -> Labels {
    let own = |name: &str| Some((name.to_owned(), entry.labels.get(name)?.clone()));
    let (selected, by_name) = match service {
        Some(Details::Service { selector, .. }) => (
            selector.dataplane_labels.as_ref().and_then(|it| it.match_labels.clone()),
            selector.dataplane_ref.is_some(),
        ),
        Some(Details::External(_) | Details::MultiZone(_)) | None => (None, false),
    };
    let mut labels =
        selected.filter(|it| it.iter().all(|(key, value)| entry.labels.get(key) == Some(value))).unwrap_or_default();
    if labels.keys().all(|key| key == NAMESPACE || key == ZONE) {
        labels.extend(own(WORKLOAD).filter(|_| !by_name).or_else(|| own(DISPLAY_NAME)));
    }
    labels.extend([ZONE, NAMESPACE].into_iter().filter_map(own));
    labels
}
