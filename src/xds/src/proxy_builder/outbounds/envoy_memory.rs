//! Limits the memory that the services of other namespaces and zones take in an Envoy. Counting their ports is not enough: the owner
//! multiplies each by its Pods and their labels, and by the routes and backends of his policies.
//!
//! Each namespace has a limit, and all together have a part of the proxy's memory. Listeners and clusters count for the service that is
//! called. Endpoints count for their own service, so that nobody uses up the limit of another.
//!
//! The figures are in bytes, and estimated. For ports and endpoints they are 1.1 to 1.4 times what Envoy 1.40 needs.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;

use model::{Kri, registry};

use super::checked_endpoints::CheckedEndpoints;
use crate::bootstrap::ProxyMetadata;
use crate::encode::envoy_size::{CLUSTER_BYTES, ENDPOINT_BYTES};
use crate::encode::runtime_size::{is_checked_with_tls, of_health_check};
use crate::proxy_config::{EncodedResource, PolicyFault};
use crate::view::{DataplaneEntry, EndpointSet, MeshView, Namespace, PortEndpoints};

/// What a namespace may use for each port that it may have.
const ALLOWED_BYTES: usize = 256 << 10;
const TAG_BYTES: usize = 1536;
/// A listener cannot be replaced in steps, so Envoy needs room for two versions of it.
const LISTENER_BYTES_MAX: usize = 24 << 20;
/// An owner with no more than this part of the total limit gives way only after all larger ones.
const SMALL_OWNER_PART: usize = 8;

/// What differs between proxies.
#[derive(Debug, Hash)]
pub(crate) struct ProxyLimits {
    /// The proxy's own namespace, which does not count. `None` for the [`Self::shared`] limits.
    own: Option<Namespace>,
    /// For all others together.
    total: Option<usize>,
}

impl ProxyLimits {
    pub(crate) fn of(view: &MeshView, entry: &DataplaneEntry, metadata: &ProxyMetadata) -> Self {
        Self { own: Some(view.namespace_of_proxy(entry)), total: total_limit(metadata) }
    }

    /// Wider limits that many proxies have in common. They only keep the control plane from generating far more than fits.
    pub(crate) fn shared(metadata: &ProxyMetadata) -> Self {
        Self { own: None, total: total_limit(metadata).and_then(usize::checked_next_power_of_two) }
    }
}

/// Two fifths of the memory, because Envoy has the former and the new resources during a change. It is rounded to whole MiB, so that
/// similar machines share their outbounds.
fn total_limit(metadata: &ProxyMetadata) -> Option<usize> {
    metadata.usable_memory().map(|bytes| (bytes / 5 * 2).next_multiple_of(1 << 20))
}

/// What does not fit into a proxy.
#[derive(Debug, Default)]
pub(crate) struct LeftOut {
    /// Ports of services that it cannot call.
    ports: BTreeSet<Kri>,
    /// For ports of backends and MeshMultiZoneServices, the ports of services whose endpoints they lack.
    endpoints: BTreeMap<Kri, BTreeSet<Kri>>,
    /// The namespaces of all these, each with a fault that names one service.
    faults: BTreeMap<Namespace, PolicyFault>,
    /// For MeshMultiZoneServices that lack members in every proxy.
    faults_of_members: BTreeSet<PolicyFault>,
    /// The memory of the rest.
    kept_bytes: usize,
    /// Whether the total of the shared limits was exceeded, so that this holds for no proxy.
    exceeds_shared_total: bool,
    pub(crate) checked: CheckedEndpoints,
}

impl LeftOut {
    pub(crate) fn has(&self, port: &Kri) -> bool {
        self.ports.contains(port)
    }

    /// The ports of services whose endpoints a destination keeps; `None` if it keeps all.
    pub(crate) fn kept_sources<'a>(&self, view: &'a MeshView, destination: &Kri) -> Option<Vec<&'a PortEndpoints>> {
        let lacking = self.endpoints.get(destination)?;
        Some(view.service_ports(destination).into_iter().filter(|source| !lacking.contains(&source.port.kri)).collect())
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = PolicyFault> {
        self.faults.values().chain(&self.faults_of_members).chain(self.checked.faults()).cloned()
    }

    /// Whether the [`ProxyLimits`] of this proxy would leave out the same as the shared ones have.
    pub(crate) fn holds_for(&self, view: &MeshView, entry: &DataplaneEntry, metadata: &ProxyMetadata) -> bool {
        let bytes = self.kept_bytes.max(self.checked.worst_bytes());
        !self.exceeds_shared_total
            && (bytes == 0 || total_limit(metadata).is_none_or(|limit| bytes <= limit))
            && (self.faults.is_empty() || !self.faults.contains_key(&view.namespace_of_proxy(entry)))
    }

    fn add(&mut self, view: &MeshView, owner: &Namespace, item: Item, why: impl FnOnce() -> String) {
        if let Some(service) = view.destination(&item.port).filter(|_| !self.faults.contains_key(owner)) {
            let message = format!("MeshService {} and maybe others are left out, because {}", service.key.name, why());
            self.faults.insert(owner.clone(), PolicyFault { key: service.key.clone(), message });
        }
        match item.as_endpoints_of {
            Some(destination) => self.endpoints.entry(destination).or_default().insert(item.port),
            None => self.ports.insert(item.port),
        };
    }
}

/// Something that can be left out: the port of a service, or its endpoints where a destination of another owner leads to them.
struct Item {
    port: Kri,
    as_endpoints_of: Option<Kri>,
    bytes: usize,
}

/// What one namespace takes. Items are left out from the end, because the first one that needs a cluster or endpoints pays for them.
#[derive(Default)]
struct Usage {
    items: Vec<Item>,
    bytes: usize,
    clusters: BTreeSet<Arc<str>>,
    /// For the name of a cluster and the port of a service that has endpoints in it, the index of the item that pays for them.
    endpoints: BTreeMap<(Arc<str>, Kri), usize>,
    /// Where other owners lead to such endpoints later: that index, the destination and the port. They stay as long as the item does.
    reused: Vec<(usize, Kri, Kri)>,
}

/// Adds up the outbounds of one proxy, or the services of a zone ingress.
pub(crate) struct MemoryEstimate<'a> {
    view: &'a MeshView,
    limits: &'a ProxyLimits,
    /// `None` switches all limits off.
    namespace_limit: Option<usize>,
    used: BTreeMap<Namespace, Usage>,
    left_out: LeftOut,
}

impl<'a> MemoryEstimate<'a> {
    pub(crate) fn new(view: &'a MeshView, limits: &'a ProxyLimits) -> Self {
        let namespace_limit =
            view.settings().ports_of_namespace_max.map(|ports| ports.get().saturating_mul(ALLOWED_BYTES));
        Self { view, limits, namespace_limit, used: BTreeMap::new(), left_out: LeftOut::default() }
    }

    /// Leaves out a port if its namespace has exceeded its limit, and says so. Its resources need not be generated then.
    pub(crate) fn skips(&mut self, port: &Kri) -> bool {
        let exceeded = &self.left_out.faults;
        let skips = !exceeded.is_empty() && self.owner(port).is_some_and(|owner| exceeded.contains_key(&owner));
        self.left_out.ports.extend(skips.then(|| port.clone()));
        skips
    }

    /// Counts the resources of the outbound to a port. Each cluster comes with the destination of its endpoints.
    pub(crate) fn add_outbound(
        &mut self,
        port: &Kri,
        listeners: &[Arc<EncodedResource>],
        clusters: &[(Arc<EncodedResource>, Option<Kri>)],
    ) {
        let owner = self.owner(port);
        let mut bytes = listeners.iter().map(|listener| listener.envoy_bytes).sum();
        if let Some(owner) = owner.as_ref().filter(|_| bytes > LISTENER_BYTES_MAX) {
            let why = || {
                format!(
                    "one port would need more than {} MiB in this Envoy: give it fewer routes, or simpler \
                     regular expressions",
                    LISTENER_BYTES_MAX >> 20
                )
            };
            return self.left_out.add(self.view, owner, Item { port: port.clone(), as_endpoints_of: None, bytes }, why);
        }
        for (cluster, destination) in clusters {
            if owner.as_ref().is_some_and(|owner| self.usage(owner).clusters.insert(Arc::clone(&cluster.name))) {
                bytes += cluster.envoy_bytes;
            }
            if let Some(destination) = destination {
                if self.namespace_limit.is_some() && is_checked_with_tls(&cluster.body.bytes()) {
                    self.add_checks(destination);
                }
                let check = of_health_check(&cluster.body.bytes());
                bytes +=
                    self.add_endpoints(owner.as_ref(), &cluster.name, check, destination, |source| &source.endpoints);
            }
        }
        self.add(owner, port, None, bytes);
        // Further services of the owners that give way now are not generated.
        if let Some(limit) = self.limits.total.filter(|limit| self.left_out.kept_bytes > limit + limit / 2) {
            self.shrink_to(limit);
        }
    }

    fn add_checks(&mut self, destination: &Kri) {
        let mut sources = self.view.service_ports(destination);
        let is_of_universal = |port: &Kri| port.kind == registry::MESH_SERVICE && port.namespace.is_empty();
        sources.retain(|source| is_of_universal(&source.port.kri) || self.owner(&source.port.kri).is_some());
        let bytes_max = self.limits.total.filter(|_| self.limits.own.is_some());
        self.left_out.checked.add(self.view, destination, &sources, bytes_max);
    }

    /// Counts a port that a zone ingress offers.
    pub(crate) fn add_offered(&mut self, port: &Kri) {
        let owner = self.owner(port);
        let endpoints = self.add_endpoints(owner.as_ref(), &port.to_string().into(), 0, port, |source| &source.local);
        self.add(owner, port, None, CLUSTER_BYTES + endpoints);
    }

    /// What is left out of all that was counted.
    pub(crate) fn finish(mut self) -> LeftOut {
        if let Some(limit) = self.limits.total {
            self.shrink_to(limit);
        }
        for Usage { items, reused, .. } in self.used.into_values() {
            for (_, destination, port) in reused.into_iter().filter(|(payer, ..)| *payer >= items.len()) {
                self.left_out.endpoints.entry(destination).or_default().insert(port);
            }
        }
        self.left_out
    }

    /// The largest zone gives way, and in it the largest namespace: a zone can invent namespaces. Small owners come last, so another
    /// zone takes little from many small namespaces of this one.
    fn shrink_to(&mut self, limit: usize) {
        let why = || {
            format!(
                "other namespaces and zones would need more than {} MiB in this Envoy, and theirs needs most: \
                 name fewer services in reachableBackends, or give the proxy more memory",
                limit >> 20
            )
        };
        let mut zones: BTreeMap<_, (usize, BinaryHeap<_>)> = BTreeMap::new();
        for (owner, usage) in &self.used {
            let (bytes, namespaces) = zones.entry(Arc::clone(&owner.0)).or_default();
            *bytes += usage.bytes;
            namespaces.push((usage.bytes, owner.clone()));
        }
        let own_zone = &self.view.settings().zone;
        let rank = |zone: &Arc<str>, (bytes, namespaces): &(usize, BinaryHeap<(usize, Namespace)>)| {
            let of_owner = namespaces.peek().filter(|_| zone == own_zone).map_or(*bytes, |(bytes, _)| *bytes);
            (of_owner > limit / SMALL_OWNER_PART, *bytes)
        };
        while self.left_out.kept_bytes > limit
            && let Some((_, (of_zone, namespaces))) = zones.iter_mut().max_by_key(|(zone, usage)| rank(zone, usage))
            && let Some((of_namespace, owner)) = namespaces.pop()
            && let Some(item) = self.usage(&owner).items.pop()
        {
            *of_zone -= item.bytes;
            self.usage(&owner).bytes -= item.bytes;
            self.left_out.exceeds_shared_total = self.limits.own.is_none();
            self.left_out.kept_bytes -= item.bytes;
            namespaces.push((of_namespace - item.bytes, owner.clone()));
            self.left_out.add(self.view, &owner, item, why);
        }
    }

    /// Counts the endpoints of a cluster for their owners. Those of the owner of the `called` service are returned instead.
    fn add_endpoints(
        &mut self,
        called: Option<&Namespace>,
        cluster: &Arc<str>,
        health_check_bytes: usize,
        destination: &Kri,
        endpoints_of: fn(&PortEndpoints) -> &EndpointSet,
    ) -> usize {
        if destination.kind == registry::MESH_MULTI_ZONE_SERVICE {
            self.left_out.faults_of_members.extend(self.view.fault_of_members(destination).cloned());
        } else if self.owner(destination).is_none() {
            return 0;
        }
        let mut of_called = 0;
        for source in self.view.service_ports(destination) {
            let (port, set) = (&source.port.kri, endpoints_of(source));
            let Some(owner) = self.owner(port).filter(|_| !set.endpoints.is_empty()) else { continue };
            let (usage, key) = (self.usage(&owner), (Arc::clone(cluster), port.clone()));
            if let Some(&payer) = usage.endpoints.get(&key) {
                usage.reused.extend((called != Some(&owner)).then(|| (payer, destination.clone(), port.clone())));
                continue;
            }
            usage.endpoints.insert(key, usage.items.len());
            let bytes = set.endpoints.len() * (ENDPOINT_BYTES + health_check_bytes) + set.tag_count * TAG_BYTES;
            if called == Some(&owner) {
                of_called += bytes;
            } else {
                self.add(Some(owner), port, Some(destination), bytes);
            }
        }
        of_called
    }

    fn add(&mut self, owner: Option<Namespace>, port: &Kri, as_endpoints_of: Option<&Kri>, bytes: usize) {
        let Some(owner) = owner else { return };
        let item = Item { port: port.clone(), as_endpoints_of: as_endpoints_of.cloned(), bytes };
        // A zone without namespaces has only the total limit.
        let limit = self.namespace_limit.filter(|_| !owner.1.is_empty()).unwrap_or(usize::MAX);
        let has_exceeded = self.left_out.faults.contains_key(&owner);
        let usage = self.usage(&owner);
        if !has_exceeded && usage.bytes + bytes <= limit {
            usage.bytes += bytes;
            usage.items.push(item);
            self.left_out.kept_bytes += bytes;
            return;
        }
        self.left_out.add(self.view, &owner, item, || {
            format!(
                "their namespace would need more than {} MiB in this Envoy: \
                 name fewer services in reachableBackends, or raise policies.maxPortsPerNamespace",
                limit >> 20
            )
        });
    }

    fn usage(&mut self, owner: &Namespace) -> &mut Usage {
        self.used.entry(owner.clone()).or_default()
    }

    /// The namespace that a destination counts for, if it has a limit. The name is empty for another zone on Universal.
    fn owner(&self, destination: &Kri) -> Option<Namespace> {
        self.namespace_limit.filter(|_| destination.kind == registry::MESH_SERVICE)?;
        let settings = self.view.settings();
        let of_zone = || Some(settings.owner_of(destination)).filter(|(zone, _)| *zone != settings.zone);
        self.view.namespace_of(destination).or_else(of_zone).filter(|owner| Some(owner) != self.limits.own.as_ref())
    }
}
