//! The endpoints of the clusters of a proxy. They are generated after listeners and clusters, which do not depend on them.

mod ingress;
mod outbound;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::registry::{MESH_DRAIN, MESH_LOAD_BALANCING_STRATEGY};
use model::{Fault, Kri};

use self::ingress::UsableAddresses;
use self::outbound::UsableEndpoints;
use super::context::ProxyContext;
use super::policy_inputs::{hash_destination_rules, hash_proxy_conf};
use crate::encode::encode;
use crate::generators::outbound::EndpointLabels;
use crate::mesh_cache::{Affinity, EdsCluster, EdsClusters, EndpointsPart};
use crate::policies::locality::{CallerLocation, LocalityPlan, LocalityRules, ZoneCapacities, list_route_zones};
use crate::proxy_config::digest::{InputsHash, digest};
use crate::proxy_config::{EncodedResource, Layer, ResourceType, VersionedResource};
use crate::resource_set::Origin;
use crate::view::EndpointSet;

pub(super) fn outbound_endpoints(
    proxy: &ProxyContext<'_>,
    clusters: &EdsClusters,
    labels: &EndpointLabels,
    former: Option<&Arc<EndpointsPart>>,
) -> Arc<EndpointsPart> {
    let location = CallerLocation::new(proxy.labels(), clusters.topology);
    let source = digest((UsableEndpoints::hash_inputs(proxy), location));
    let builder = EndpointsBuilder { proxy, clusters, labels, affinity: share_affinity(proxy), source };
    builder.share(|| UsableEndpoints::new(proxy, location), former)
}

/// `None` without clusters.
pub(super) fn ingress_endpoints(
    proxy: &ProxyContext<'_>,
    clusters: &EdsClusters,
    former: Option<&Arc<EndpointsPart>>,
) -> Option<Arc<EndpointsPart>> {
    clusters.list.first()?;
    let source = UsableAddresses::new(proxy.view, &proxy.entry.spec);
    let builder =
        EndpointsBuilder { proxy, clusters, labels: &EndpointLabels::default(), affinity: None, source: source.key() };
    Some(builder.share(|| source, former))
}

/// The endpoints of a destination port for one proxy.
struct Selection<'a> {
    all: &'a EndpointSet,
    /// The indices of those that it must not connect to, in ascending order.
    unusable: Vec<usize>,
    problem: Option<Fault>,
}

/// Chooses endpoints for a type of cluster.
trait EndpointSource {
    const ORIGIN: Origin;

    /// `None` if the port does not exist.
    fn select(&self, port: &Kri) -> Option<Selection<'_>>;
}

/// Builds an [`EndpointsPart`] from the endpoints that an [`EndpointSource`] chooses.
struct EndpointsBuilder<'a> {
    proxy: &'a ProxyContext<'a>,
    clusters: &'a EdsClusters,
    /// Further labels for all clusters.
    labels: &'a EndpointLabels,
    affinity: Option<Arc<Affinity>>,
    /// A hash of the inputs of the source.
    source: InputsHash,
}

impl EndpointsBuilder<'_> {
    fn share<S: EndpointSource>(
        &self,
        source: impl FnOnce() -> S,
        former: Option<&Arc<EndpointsPart>>,
    ) -> Arc<EndpointsPart> {
        let drains = self.proxy.rules.get(&MESH_DRAIN).and_then(|rules| rules.proxy.as_deref()).map(hash_proxy_conf);
        let policies = (self.affinity.as_ref().map(|affinity| affinity.key(self.proxy.labels())), drains);
        let class = digest((S::ORIGIN, self.clusters.hash, self.labels, self.source, policies));
        let version = self.proxy.view.endpoints_version();
        let former = former.filter(|former| former.class == class);
        if let Some(former) = former.filter(|former| former.version == version) {
            return Arc::clone(former);
        }
        self.proxy.shared().endpoint_lists.get_or_make(digest((class, version)), || {
            let (layer, unapplied) = self.endpoint_sets(&source(), former.map(Arc::as_ref));
            EndpointsPart { layer, unapplied, class, version, _affinity: self.affinity.clone() }
        })
    }

    /// `former` has the same inputs, so only destinations that have changed since then are looked at.
    fn endpoint_sets<S: EndpointSource>(
        &self,
        source: &S,
        former: Option<&EndpointsPart>,
    ) -> (Layer, BTreeMap<usize, Fault>) {
        let changed = former.and_then(|former| self.proxy.view.endpoints_changed_since(former.version));
        // Beyond that, it costs less to look at all clusters than at all changes in the mesh.
        let changed_max = 8 * self.clusters.list.len();
        let changed = changed.map(|all| Vec::from_iter(all.take(changed_max).map(|kri| (&kri.name, &kri.namespace))));
        let changed = changed.filter(|changed| changed.len() < changed_max).map(BTreeSet::from_iter);
        let mut entries = Vec::with_capacity(self.clusters.list.len());
        let mut unapplied = BTreeMap::new();
        for (index, eds) in self.clusters.list.iter().enumerate() {
            let Kri { name, namespace, .. } = &eds.destination;
            let unchanged =
                former.filter(|_| changed.as_ref().is_some_and(|changed| !changed.contains(&(name, namespace))));
            let (entry, problem) = if let Some(former) = unchanged {
                (former.layer.entries()[index].clone(), former.unapplied.get(&index).cloned())
            } else {
                let selection = source.select(&eds.destination);
                let resource = self.endpoint_set(eds, S::ORIGIN, selection.as_ref());
                (VersionedResource::new(resource), selection.and_then(|it| it.problem))
            };
            entries.push(entry);
            unapplied.extend(problem.map(|problem| (index, problem)));
        }
        let equal = former.filter(|former| former.layer.entries() == entries);
        (equal.map_or_else(|| Layer::from_ordered(entries), |former| former.layer.clone()), unapplied)
    }

    fn endpoint_set(
        &self,
        eds: &EdsCluster,
        origin: Origin,
        selection: Option<&Selection<'_>>,
    ) -> Arc<EncodedResource> {
        let name = &eds.name;
        let destination = &eds.destination;
        let all = selection.map_or(&[][..], |it| &it.all.endpoints);
        let unusable = selection.map_or(&[][..], |it| &it.unusable);
        let balancing = self.affinity.as_ref().and(self.proxy.rules.get(&MESH_LOAD_BALANCING_STRATEGY));
        let near =
            self.affinity.as_ref().map(|it| it.labels_for(self.proxy.labels(), destination, all)).unwrap_or_default();
        let drains = self.proxy.view.list_drains(self.proxy.rules.get(&MESH_DRAIN), destination);
        let policies = (self.proxy.rules_digest(balancing, destination), &near, &drains);
        let endpoints = (selection.map(|it| it.all.hash), unusable, &eds.labels, self.labels);
        self.proxy.shared().endpoint_sets.get_or_make(digest((name, destination, origin, endpoints, policies)), || {
            self.proxy.shared().count(|count| &mut count.encoded_endpoints);
            let rules = LocalityRules {
                zone: &self.proxy.view.settings().zone,
                labels: &near,
                destination,
                // An invalid policy is already reported with the cluster.
                conf: balancing.and_then(|rules| rules.to.for_destination(destination)?.conf.typed().ok()),
                drains: drains.clone(),
                route_zones: list_route_zones(name),
            };
            let mut labels = eds.labels.clone();
            labels.add(self.labels);
            let usable = (0..).zip(all).filter(|(index, _)| unusable.binary_search(index).is_err()).map(|(_, it)| it);
            let unknown = ZoneCapacities::new();
            let capacities = selection.map_or(&unknown, |it| &it.all.capacities);
            let message = LocalityPlan::compute(&rules, usable, capacities).to_assignment(name, &labels);
            encode(ResourceType::Endpoint, name, &message)
        })
    }
}

/// `None` without rules for load balancing.
fn share_affinity(proxy: &ProxyContext<'_>) -> Option<Arc<Affinity>> {
    let rules = &proxy.rules.get(&MESH_LOAD_BALANCING_STRATEGY).filter(|rules| !rules.to.is_empty())?.to;
    let hash = hash_destination_rules(rules);
    Some(proxy.shared().affinities.get_or_make(hash, || Affinity::new(rules, hash)))
}
