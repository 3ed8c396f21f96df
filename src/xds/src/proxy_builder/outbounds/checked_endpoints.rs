//! Limits how many endpoints of one namespace or zone a proxy checks over TLS. It checks them without ever calling them, and each can
//! answer with a certificate that takes much memory. Services beyond the limit can still be called.

use std::collections::{BTreeMap, BTreeSet};

use model::Kri;

use crate::encode::runtime_size::HOSTILE_HEALTH_CHECK_BYTES;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::envoy::endpoint::lb_endpoint::HostIdentifier;
use crate::proxy_config::PolicyFault;
use crate::view::{MeshView, Namespace};

/// The endpoints that one proxy checks.
#[derive(Debug, Default)]
pub(crate) struct CheckedEndpoints {
    /// Whether each destination that was counted has its checks.
    is_checked: BTreeMap<Kri, bool>,
    by_owner: BTreeMap<Namespace, usize>,
    /// The greatest of these numbers.
    most: usize,
    beyond_limit: BTreeSet<Namespace>,
    pub(super) faults: Vec<PolicyFault>,
}

impl CheckedEndpoints {
    /// Counts a destination that has so many endpoints of each owner, unless one of these would then need more than `bytes_max`.
    pub(super) fn add(
        &mut self,
        view: &MeshView,
        destination: &Kri,
        mut counts: BTreeMap<Namespace, usize>,
        bytes_max: Option<usize>,
    ) {
        if self.is_checked.contains_key(destination) {
            return;
        }
        counts.iter_mut().for_each(|(owner, count)| *count += self.by_owner.get(owner).unwrap_or(&0));
        let limit = bytes_max.map_or(usize::MAX, |bytes| bytes / HOSTILE_HEALTH_CHECK_BYTES);
        let Some((largest, &count)) = counts.iter().max_by_key(|(_, count)| **count) else { return };
        self.is_checked.insert(destination.clone(), count <= limit);
        if count <= limit {
            self.most = self.most.max(count);
            self.by_owner.extend(counts);
        } else if self.beyond_limit.insert(largest.clone())
            && let Some(service) = view.destination(destination)
        {
            let message = format!(
                "{} {} and maybe others get no health checks, because this proxy checks at most {limit} endpoints of \
                 a namespace or zone: name fewer services in reachableBackends, or give the proxy more memory",
                service.key.kind, service.key.name
            );
            self.faults.push(PolicyFault { key: service.key.clone(), message });
        }
    }

    /// The memory that the owner with the most checked endpoints can take.
    pub(super) fn worst_bytes(&self) -> usize {
        self.most * HOSTILE_HEALTH_CHECK_BYTES
    }

    pub(crate) fn is_beyond_limit(&self, destination: &Kri) -> bool {
        self.is_checked.get(destination) == Some(&false)
    }
}

/// Has Envoy take these endpoints as healthy without checks.
pub(crate) fn disable_checks(endpoints: &mut ClusterLoadAssignment) {
    for host in endpoints.endpoints.iter_mut().flat_map(|locality| &mut locality.lb_endpoints) {
        if let Some(HostIdentifier::Endpoint(endpoint)) = &mut host.host_identifier {
            endpoint.health_check_config.get_or_insert_default().disable_active_health_check = true;
        }
    }
}
