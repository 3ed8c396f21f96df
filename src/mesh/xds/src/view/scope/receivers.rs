//! Finds the destinations that receive the telemetry of proxies. A proxy sends to them whether or not they are in its scope.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use model::{Key, Kind, Kri, registry};
use policy::{Policy, Rules};

use super::cluster_access::{list_cluster_names, name_without_domain};
use crate::policies::otel::addresses::{TELEMETRY_KINDS, list_addresses};
use crate::policies::otel::mesh_receiver::{MeshReceiver, ReceiverAddress};
use crate::view::{DataplaneEntry, Destination, MeshView};

/// The addresses that the policies of a mesh send telemetry to, and what is behind them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Receivers {
    by_policy: OrdMap<Key, BTreeSet<ReceiverAddress>>,
    /// `None` for an address outside the mesh.
    resolved: Arc<BTreeMap<ReceiverAddress, Option<(MeshReceiver, KnownTo)>>>,
}

/// The proxies for which a name means a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum KnownTo {
    All,
    /// The DNS of the cluster completes `service.namespace`. On other machines it is the name of a website.
    Pods,
}

impl Receivers {
    /// Those of `view`, after these policies and destinations have changed.
    pub(crate) fn update(view: &MeshView, policies: &[Arc<Policy>], destinations: &BTreeSet<Kri>) -> Self {
        let keys = policies.iter().map(|it| &it.resource.key).filter(|key| TELEMETRY_KINDS.contains(&key.kind));
        Self::read(view, &keys.collect(), destinations)
    }

    /// The same after a change of a MeshOpenTelemetryBackend, to which any policy may refer.
    pub(crate) fn read_all(view: &MeshView, destinations: &BTreeSet<Kri>) -> Self {
        let mut keys = BTreeSet::from_iter(view.receivers.by_policy.keys());
        let sets = TELEMETRY_KINDS.iter().filter_map(|kind| view.policies.for_kind(*kind));
        keys.extend(sets.flat_map(|set| set.policies()).map(|policy| &policy.resource.key));
        Self::read(view, &keys, destinations)
    }

    fn read(view: &MeshView, keys: &BTreeSet<&Key>, destinations: &BTreeSet<Kri>) -> Self {
        let mut next = view.receivers.clone();
        if !keys.is_empty() {
            let otel_backends = Vec::from_iter(view.list_kind(registry::MESH_OPEN_TELEMETRY_BACKEND).cloned());
            for &key in keys {
                let addresses = view.policies.get(key).map(|policy| list_addresses(policy, &otel_backends));
                match addresses.filter(|addresses| !addresses.is_empty()) {
                    Some(addresses) => next.by_policy.insert(key.clone(), addresses),
                    None => next.by_policy.remove(key),
                };
            }
        }
        let stale = view.receivers.list_stale(view, destinations);
        if !keys.is_empty() || !stale.is_empty() {
            let wanted = BTreeSet::from_iter(next.by_policy.values().flatten());
            let find = |address: &ReceiverAddress| {
                let known = view.receivers.resolved.get(address).filter(|_| !stale.contains(address));
                (address.clone(), known.cloned().unwrap_or_else(|| resolve(view, address)))
            };
            next.resolved = Arc::new(wanted.into_iter().map(find).collect());
        }
        next
    }

    /// The addresses that led to one of these destinations, or that do now.
    fn list_stale(&self, view: &MeshView, destinations: &BTreeSet<Kri>) -> BTreeSet<&ReceiverAddress> {
        let stale = self.resolved.iter().filter(|(address, found)| {
            let mut changed = destinations.iter().flat_map(|kri| view.destinations.all_by_kri(kri));
            found.as_ref().is_some_and(|(receiver, _)| destinations.contains(&receiver.port.with_section("")))
                || changed.any(|destination| match_name(destination, address).is_some())
        });
        stale.map(|(address, _)| address).collect()
    }

    /// The policies that send to one of these destinations.
    pub(crate) fn list_senders(&self, destinations: &BTreeSet<Kri>) -> Vec<&Key> {
        let in_mesh = self.resolved.values().flatten().map(|(receiver, _)| receiver);
        let changed = in_mesh.filter(|receiver| destinations.contains(&receiver.port.with_section("")));
        let senders = changed.flat_map(|it| self.by_policy.iter().filter(|(_, own)| own.contains(&it.address)));
        senders.map(|(key, _)| key).collect()
    }
}

fn match_name(destination: &Destination, address: &ReceiverAddress) -> Option<KnownTo> {
    let of_cluster = list_cluster_names(destination);
    if destination.hostnames.iter().chain(&of_cluster).any(|name| address.has_name(name)) {
        return Some(KnownTo::All);
    }
    name_without_domain(destination).filter(|name| address.host == *name).map(|_| KnownTo::Pods)
}

fn resolve(view: &MeshView, address: &ReceiverAddress) -> Option<(MeshReceiver, KnownTo)> {
    let named = view.destinations().filter_map(|destination| {
        let port = destination.ports.iter().find(|port| port.number == address.port)?;
        Some((match_name(destination, address)?, destination, port))
    });
    let (known_to, destination, port) = named.min_by_key(|(known_to, it, _)| (*known_to, it.creation_time))?;
    let kri = destination.port_kri(port);
    Some((MeshReceiver { address: address.clone(), port: kri, is_http: port.protocol.is_http() }, known_to))
}

/// The receivers in the mesh that the policies of a proxy name.
pub(crate) fn list_receivers(
    view: &MeshView,
    entry: &DataplaneEntry,
    rules: &BTreeMap<Kind, Rules>,
) -> Vec<MeshReceiver> {
    let Receivers { by_policy, resolved } = &view.receivers;
    let policies = TELEMETRY_KINDS.iter().filter_map(|kind| rules.get(kind)).flat_map(|it| it.policies.iter());
    let addresses = BTreeSet::from_iter(policies.filter_map(|it| by_policy.get(&it.resource.key)).flatten());
    let found = addresses.into_iter().filter_map(|address| resolved.get(address)?.as_ref());
    let known = found.filter(|(_, known_to)| *known_to == KnownTo::All || view.is_pod(entry));
    known.map(|(receiver, _)| receiver.clone()).collect()
}
