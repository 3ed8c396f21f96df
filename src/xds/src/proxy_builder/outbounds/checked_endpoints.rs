//! Limits how many endpoints of one owner a proxy checks over TLS. It checks them without ever calling them, and each can
//! answer with a certificate that takes much memory. Services beyond the limit can still be called.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Kri;

use crate::encode::runtime_size::HOSTILE_HEALTH_CHECK_BYTES;
use crate::envoy::core::address::Address;
use crate::envoy::core::socket_address::PortSpecifier;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::envoy::endpoint::lb_endpoint::HostIdentifier;
use crate::proxy_config::PolicyFault;
use crate::view::{MeshView, Namespace, PortEndpoints};

/// A namespace or another zone. A zone on Universal has no namespaces, so in it each service is an owner.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Namespace(Namespace),
    Service(Arc<str>),
}

impl Owner {
    fn of(view: &MeshView, port: &Kri) -> Self {
        match view.settings().owner_of(port) {
            (zone, namespace) if zone == view.settings().zone && namespace.is_empty() => {
                Self::Service(Arc::clone(&port.name))
            }
            namespace => Self::Namespace(namespace),
        }
    }
}

/// The endpoints that one proxy checks.
#[derive(Debug, Default)]
pub(crate) struct CheckedEndpoints {
    /// For each destination that was counted, the owners whose endpoints it does not check.
    unchecked: BTreeMap<Kri, BTreeSet<Owner>>,
    by_owner: BTreeMap<Owner, usize>,
    /// The greatest of these numbers.
    most: usize,
    /// One for each owner that is beyond the limit.
    faults: BTreeMap<Owner, PolicyFault>,
}

impl CheckedEndpoints {
    /// Counts the ports of services that a destination leads to, except those of owners who would then need more than `bytes_max`.
    pub(super) fn add(
        &mut self,
        view: &MeshView,
        destination: &Kri,
        sources: &[&PortEndpoints],
        bytes_max: Option<usize>,
    ) {
        let Entry::Vacant(entry) = self.unchecked.entry(destination.clone()) else { return };
        let (unchecked, mut added) = (entry.insert(BTreeSet::new()), BTreeMap::new());
        for PortEndpoints { port, endpoints, .. } in sources {
            added.entry(Owner::of(view, &port.kri)).or_insert((&port.kri, 0)).1 += endpoints.endpoints.len();
        }
        let limit = bytes_max.map_or(usize::MAX, |bytes| bytes / HOSTILE_HEALTH_CHECK_BYTES);
        for (owner, (port, added)) in added {
            let count = self.by_owner.entry(owner.clone()).or_default();
            if *count + added <= limit {
                *count += added;
                self.most = self.most.max(*count);
                continue;
            }
            if let Entry::Vacant(fault) = self.faults.entry(owner.clone())
                && let Some(service) = view.destination(port)
            {
                let message = format!(
                    "MeshService {} and maybe others get no health checks, because this proxy checks at most {limit} \
                     endpoints of a service, namespace or zone: name fewer services in reachableBackends, or give the proxy more memory",
                    service.key.name
                );
                fault.insert(PolicyFault { key: service.key.clone(), message });
            }
            unchecked.insert(owner);
        }
    }

    pub(super) fn faults(&self) -> impl Iterator<Item = &PolicyFault> {
        self.faults.values()
    }

    /// The memory that the owner with the most checked endpoints can take.
    pub(super) fn worst_bytes(&self) -> usize {
        self.most * HOSTILE_HEALTH_CHECK_BYTES
    }

    /// The addresses and ports that a destination checks; `None` if it checks all.
    pub(crate) fn only<'a>(&self, view: &'a MeshView, destination: &Kri) -> Option<BTreeSet<(&'a str, u32)>> {
        let unchecked = self.unchecked.get(destination).filter(|owners| !owners.is_empty())?;
        let mut sources = view.service_ports(destination);
        sources.retain(|source| !unchecked.contains(&Owner::of(view, &source.port.kri)));
        let endpoints = sources.into_iter().flat_map(|source| &source.endpoints.endpoints);
        Some(endpoints.map(|endpoint| (endpoint.address.as_str(), endpoint.port.into())).collect())
    }
}

/// Has Envoy take all other endpoints as healthy without checks.
pub(crate) fn check_only(checked: &BTreeSet<(&str, u32)>, endpoints: &mut ClusterLoadAssignment) {
    for host in endpoints.endpoints.iter_mut().flat_map(|locality| &mut locality.lb_endpoints) {
        if let Some(HostIdentifier::Endpoint(endpoint)) = &mut host.host_identifier
            && let Some(Address::SocketAddress(socket)) = endpoint.address.as_ref().and_then(|at| at.address.as_ref())
            && let Some(PortSpecifier::PortValue(port)) = socket.port_specifier
            && !checked.contains(&(socket.address.as_str(), port))
        {
            endpoint.health_check_config.get_or_insert_default().disable_active_health_check = true;
        }
    }
}
