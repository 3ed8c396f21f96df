//! The workloads of a zone, and the scope of those that belong to one service.

use std::collections::{BTreeMap, BTreeSet};

use api_types::CallParty;
use model::Kri;
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::view::{DataplaneEntry, Destination, Details};

use crate::callers::{is_zone_proxy, workload};
use crate::permissions::identity_of;

/// Who takes part in the calls of a service.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Participants {
    pub(super) workloads: BTreeSet<CallParty>,
    /// The workloads of the service, each with the identifiers of the ports in its scope.
    pub(super) own: Vec<(CallParty, BTreeSet<String>)>,
}

impl Participants {
    /// Adds what a zone says about itself.
    pub fn append(&mut self, zone: &str, other: Self) {
        self.workloads.extend(other.workloads.into_iter().filter(|it| it.zone == zone));
        self.own.extend(other.own.into_iter().filter(|(it, _)| it.zone == zone));
    }

    /// The workloads of the service, as `name[.namespace]@zone`.
    pub fn own_workloads(&self) -> BTreeSet<String> {
        self.own.iter().map(|(party, _)| format!("{}@{}", party.name, party.zone)).collect()
    }
}

/// Those of this zone.
pub fn participants(view: &MeshView, service: &Kri) -> Participants {
    let mut services = BTreeMap::new();
    for service in view.destinations().filter(|it| matches!(it.details, Details::Service { .. })) {
        for entry in members(view, service) {
            services.entry(workload(entry)).or_insert(&service.kri);
        }
    }
    let identify = |entry: &DataplaneEntry| (workload(entry), identity_of(view, entry));
    let party = |(name, spiffe_id): (String, Option<String>)| CallParty {
        service: services.get(&name).map(ToString::to_string),
        zone: view.settings().zone.to_string(),
        is_workload: true,
        name,
        spiffe_id,
    };
    let mut own = BTreeMap::<_, BTreeSet<_>>::new();
    for entry in view.destination(service).into_iter().flat_map(|service| members(view, service)) {
        let ports = view.reachable_ports(entry).into_iter().filter(|(called, _)| called.kri != *service);
        own.entry(identify(entry)).or_default().extend(ports.map(|(called, port)| (&called.kri, &*port.section)));
    }
    let own = own.into_iter().map(|(caller, ports)| {
        (party(caller), ports.into_iter().map(|(kri, section)| kri.with_section(section).to_string()).collect())
    });
    let all: BTreeSet<_> = view.sample_workloads(|it| !is_zone_proxy(it)).into_iter().map(|it| identify(it)).collect();
    Participants { own: own.collect(), workloads: all.into_iter().map(party).collect() }
}

/// The Dataplanes of a service in this zone. Those that are not ready still make calls.
fn members<'a>(view: &'a MeshView, service: &Destination) -> Vec<&'a DataplaneEntry> {
    match &service.details {
        Details::Service { selector, .. } if service.is_local => {
            view.selected_dataplanes(selector).into_iter().map(|entry| &**entry).collect()
        }
        Details::MultiZone(all) => {
            all.iter().filter_map(|kri| view.destination(kri)).flat_map(|it| members(view, it)).collect()
        }
        Details::Service { .. } | Details::External(_) => Vec::new(),
    }
}
