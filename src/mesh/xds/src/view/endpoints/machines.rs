//! The machines in `instancesWithoutSidecar`, and their Dataplanes once they have joined.
//!
//! A listed machine is called in plaintext until it has a Dataplane, and from then on like any other instance. A new Dataplane is
//! not ready for a moment. If no other instance can take the calls, the machine keeps them during that time: in plaintext until
//! its proxy has a configuration, and then with mTLS.

use std::collections::BTreeMap;

use model::kinds::dataplane::Presence;
use model::kinds::mesh_service::{PodEndpoint, ServiceEndpoints};

use super::ServiceInstances;
use crate::view::dataplanes::DataplaneEntry;
use crate::view::destinations::{Details, Port};

/// A listed machine behind one port of a service.
pub(in crate::view) struct ListedMachine<'a> {
    pub(in crate::view) endpoint: &'a PodEndpoint,
    /// The port on the machine.
    pub(in crate::view) port: u16,
    /// The Dataplane with this address and port.
    pub(in crate::view) dataplane: Option<&'a DataplaneEntry>,
}

impl<'a> ServiceInstances<'a, '_> {
    /// The `instancesWithoutSidecar` of the service; `None` if it has none.
    pub(in crate::view) fn listed_machines(&self) -> Option<&'a ServiceEndpoints> {
        self.view.destinations.listed_machines.get(&self.service.key).map(|listed| &**listed)
    }

    /// The listed machines behind a port. Only the Dataplanes that the service selects count, because a proxy can claim any
    /// address, and must not take an instance away from another workload.
    pub(in crate::view) fn list_machines(&self, port: &Port) -> Vec<ListedMachine<'a>> {
        let (Some(listed), Details::Service { selector, .. }) = (self.listed_machines(), &self.service.details) else {
            return Vec::new();
        };
        let inbounds = self.view.selected_dataplanes(selector).into_iter().flat_map(|entry| {
            entry.spec.inbounds().iter().filter_map(move |inbound| {
                Some(((entry.spec.networking.as_ref()?.inbound_address(inbound), inbound.port), &**entry))
            })
        });
        let by_address = BTreeMap::from_iter(inbounds);
        let machines = listed.list_for_port(&port.section).map(|(endpoint, port)| {
            let dataplane = by_address.get(&(endpoint.address.as_str(), u32::from(port))).copied();
            ListedMachine { endpoint, port, dataplane }
        });
        machines.collect()
    }

    /// The listed machines that get calls in plaintext, unless a MeshTLS forbids it. Each comes with its own port.
    pub(super) fn list_plaintext_machines(&self, port: &Port) -> Vec<(&'a PodEndpoint, u16)> {
        let mut machines = self.list_machines(port);
        let has_other_instances =
            machines.iter().any(|it| it.dataplane.is_none()) || !self.selected_instances(port).is_empty();
        let is_starting =
            |entry: &DataplaneEntry| entry.presence() == Presence::Pending && entry.spec.drain().is_none();
        machines.retain(|it| it.dataplane.is_none_or(|entry| !has_other_instances && is_starting(entry)));
        machines.into_iter().map(|it| (it.endpoint, it.port)).collect()
    }

    /// The Dataplanes of the listed machines that are not drained; empty while any listed machine has none.
    pub(super) fn list_last_joined_machines(&self, port: &Port) -> Vec<&'a DataplaneEntry> {
        let joined: Option<Vec<_>> = self.list_machines(port).into_iter().map(|it| it.dataplane).collect();
        joined.into_iter().flatten().filter(|entry| entry.spec.drain().is_none()).collect()
    }
}
