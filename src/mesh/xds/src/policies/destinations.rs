//! Backends of routes and their clusters, for MeshHTTPRoute and MeshTCPRoute.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::target_ref::BackendRef;
use model::{Fault, FaultReason};
use policy::ResourceRule;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::generators::outbound::{self, DestinationPort, OutboundListener, OutboundTraits, Split};
use crate::generators::tls::TlsIdentity;
use crate::names::{Kri, part_of};
use crate::policies::locality::name_route_variant;
use crate::resource_set::{EndpointsResource, Origin, ResourceSet};

/// The destinations that routes can refer to.
pub trait Destinations {
    /// A port of a destination. The section may be its name or number, or empty if there is only one
    /// port.
    fn port(&self, kri: &Kri) -> Option<DestinationPort>;

    /// Resolves a backend of a route in `namespace` for calls to `called`. The section is kept as written; for a
    /// MeshService without one it is its only port, if it has a single one.
    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri>;

    /// The MeshServices of a MeshMultiZoneService; none for other destinations.
    fn list_members(&self, _service: &Kri) -> &[Kri] {
        &[]
    }
}

/// Inputs for all outbounds of a proxy.
#[derive(Clone, Copy)]
pub struct OutboundInputs<'a> {
    pub outbounds: &'a [OutboundListener],
    pub traits: &'a OutboundTraits,
    /// The identity of the proxy; without one it uses plaintext.
    pub identity: Option<&'a TlsIdentity>,
    pub destinations: &'a dyn Destinations,
}

/// The clusters that the routes of a proxy use.
#[derive(Debug)]
pub(super) struct Clusters<'a> {
    ports: BTreeMap<Kri, DestinationPort>,
    names_in_patches: &'a BTreeSet<String>,
}

/// A resolved backend.
#[derive(Clone, Debug)]
pub(crate) struct Backend {
    /// The destination, with the section as written.
    pub name: Kri,
    pub port: DestinationPort,
    pub weight: u32,
    /// Ends the name of its cluster, if a gateway calls the port in another way than sidecars do, or if it prefers a zone.
    pub variant: Option<String>,
}

impl Backend {
    pub(crate) fn name_cluster(&self) -> Kri {
        let kri = &self.port.kri;
        self.variant.as_ref().map_or_else(|| kri.clone(), |variant| kri.with_section(&part_of(&kri.section, variant)))
    }

    /// Resolves a backend; `None` when it does not exist.
    pub(crate) fn resolve(
        destinations: &dyn Destinations,
        namespace: &str,
        called: &Kri,
        backend: &BackendRef,
    ) -> Option<Self> {
        let name = destinations.resolve(namespace, called, backend)?;
        let port = destinations.port(&name)?;
        Some(Self { name, port, weight: backend.weight, variant: None })
    }
}

/// Keeps the failover of a route that divides the calls to a MeshMultiZoneService among its zones.
///
/// Envoy never moves the share of one backend to another. So each backend that stands for all instances in a zone is replaced by a
/// cluster of the called service itself, which prefers that zone and fails over to the other zones of the route.
pub(crate) fn keep_failover<'a>(
    destinations: &dyn Destinations,
    called: &Backend,
    backends: impl IntoIterator<Item = &'a mut Backend>,
) {
    let members = destinations.list_members(&called.port.kri);
    let is_whole_zone = |backend: &&mut Backend| {
        let port = &backend.port.kri;
        let in_zone = Vec::from_iter(members.iter().filter(|member| member.zone == port.zone));
        let called_port = |member: &Kri| destinations.port(&member.with_section(&called.port.kri.section));
        matches!(in_zone[..], [only] if called_port(only).is_some_and(|it| it.kri == *port))
    };
    let shares = Vec::from_iter(backends.into_iter().filter(is_whole_zone));
    let zones = BTreeSet::from_iter(shares.iter().map(|backend| Arc::clone(&backend.port.kri.zone)));
    for backend in shares.into_iter().filter(|_| zones.len() > 1) {
        let own = &backend.port.kri.zone;
        let ordered = [own].into_iter().chain(zones.iter().filter(|zone| *zone != own));
        let variant = Some(name_route_variant(ordered.map(|zone| &**zone)));
        *backend = Backend { weight: backend.weight, variant, ..called.clone() };
    }
}

impl<'a> Clusters<'a> {
    pub(super) fn new(traits: &'a OutboundTraits) -> Self {
        Self { ports: BTreeMap::new(), names_in_patches: &traits.names_in_patches }
    }

    /// The cluster name of a backend. The cluster is generated later.
    ///
    /// A port has one cluster, however a route refers to it. Kuma makes a copy that is named as the route writes the port.
    /// That copy exists here only if a patch depends on its name.
    pub(super) fn cluster(&mut self, backend: &Backend) -> String {
        let is_patched = backend.variant.is_none() && self.names_in_patches.contains(&backend.name.to_string());
        let name = if is_patched { backend.name.clone() } else { backend.name_cluster() };
        self.ports.entry(name.clone()).or_insert_with(|| backend.port.clone());
        name.to_string()
    }

    /// A backend as a share of traffic.
    pub(super) fn split(&mut self, backend: &Backend) -> Split {
        Split { cluster: self.cluster(backend), weight: backend.weight, external: backend.port.is_external() }
    }

    pub(super) fn finish(self, inputs: &OutboundInputs<'_>, set: &mut ResourceSet) {
        for (name, port) in self.ports {
            add_cluster(&name, &port, inputs.identity, set);
        }
    }
}

/// Adds a cluster with an empty endpoint set. A destination without a valid server name gets neither:
/// endpoints without a cluster would block all endpoints of the proxy.
pub(crate) fn add_cluster(name: &Kri, port: &DestinationPort, identity: Option<&TlsIdentity>, set: &mut ResourceSet) {
    let Ok(cluster) = outbound::cluster(name, port, identity) else { return };
    set.add_endpoints(EndpointsResource {
        origin: Origin::Outbound,
        destination: Some(port.kri.clone()),
        endpoints: Arc::new(outbound::load_assignment(cluster.name(), &[])),
    });
    set.add_cluster(cluster);
}

/// The identifiers in the MeshProxyPatches of a proxy: in matches, and in values such as the cluster that a filter calls.
pub(super) fn names_in_patches(conf: &Value) -> BTreeSet<String> {
    let mut values = vec![conf];
    let mut names = BTreeSet::new();
    while let Some(value) = values.pop() {
        match value {
            Value::Object(fields) => values.extend(fields.values()),
            Value::Array(items) => values.extend(items),
            Value::String(text) if text.contains("kri_") => {
                let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-' | '.'));
                names.extend(words.filter(|word| word.starts_with("kri_")).map(str::to_owned));
            }
            _ => {}
        }
    }
    names
}

/// Reads the merged conf of a route. If it is invalid, the policy with the highest precedence is
/// reported.
pub(super) fn read_conf<T>(rule: &ResourceRule, unapplied: &mut Vec<Fault>) -> Option<Arc<T>>
where
    T: DeserializeOwned + Send + Sync + 'static,
{
    let error = match rule.conf.typed() {
        Ok(conf) => return Some(conf),
        Err(error) => error.to_string(),
    };
    if let Some(origin) = rule.origin.last() {
        let problem = Fault {
            key: origin.policy.resource.key.clone(),
            reason: FaultReason::InvalidConfiguration,
            message: error,
        };
        if !unapplied.contains(&problem) {
            unapplied.push(problem);
        }
    }
    None
}
