//! Outbounds of a proxy. Proxies with the same destinations and policies share them. They are made of
//! cached pieces, whose keys are hashes of all their inputs, so most of them survive a change of the
//! mesh.

pub(super) mod affinity;
mod route_inputs;

use std::sync::Arc;

use model::kinds::target_ref::BackendRef;
use model::{Kind, Kri, Labels, Unapplied, UnappliedReason, registry};
use policy::backend::{self, Unresolved};
use policy::{ResourceRules, Rules};
use prost::Message;

use self::affinity::Affinity;
use self::route_inputs::RouteInputs;
use super::context::ProxyContext;
use super::mesh_cache::{Count, InputsHash, digest};
use super::usable_endpoints::UsableEndpoints;
use crate::encode::encode;
use crate::envoy::endpoint::ClusterLoadAssignment;
use crate::generators::outbound::{DestinationPort, OutboundListener};
use crate::policies::destinations::{Destinations, OutboundInputs};
use crate::policies::mesh_http_route::{self, HttpRules};
use crate::policies::mesh_tcp_route::{self, TcpRules};
use crate::policies::{Part, ProxyTraits};
use crate::proxy_config::{EncodedResource, Layer, ResourceType, VersionedResource};
use crate::resource_set::{EndpointsResource, Origin, ResourceSet};
use crate::view::{DestinationsVersion, MeshView};

/// The resources of one outbound, without endpoints.
#[derive(Debug)]
pub(super) struct OutboundResources {
    listeners: Vec<Arc<EncodedResource>>,
    /// Clusters, each with its destination if its endpoints are delivered over xDS.
    clusters: Vec<(Arc<EncodedResource>, Option<Kri>)>,
    /// Other destinations that its routes lead to, and the hash of the rules with which their clusters were made.
    backends: Vec<(Kri, InputsHash)>,
    unapplied: Vec<Unapplied>,
}

impl OutboundResources {
    /// About its memory, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let resources = self.listeners.iter().chain(self.clusters.iter().map(|(cluster, _)| cluster));
        resources
            .map(|resource| resource.body.len())
            .chain(self.unapplied.iter().map(|problem| problem.message.len()))
            .sum()
    }
}

/// All outbounds of a proxy.
#[derive(Debug, Default)]
pub(super) struct OutboundPart {
    pub(super) listeners: Layer,
    pub(super) clusters: Layer,
    pub(super) endpoints: Layer,
    pub(super) unapplied: Vec<Unapplied>,
    /// Keeps the cached pieces alive while a view uses them.
    _kept: Vec<Arc<OutboundResources>>,
    _affinity: Option<Arc<Affinity>>,
    inputs: Option<OutboundPartInputs>,
}

/// All that the outbounds of a proxy are made of.
#[derive(Debug)]
struct OutboundPartInputs {
    /// A hash of what depends on the proxy.
    proxy: InputsHash,
    rules: Vec<(Kind, Arc<ResourceRules>)>,
    destinations: DestinationsVersion,
}

impl OutboundPartInputs {
    fn is_same(&self, other: &Self) -> bool {
        self.proxy == other.proxy
            && self.destinations.is_same(&other.destinations)
            && self.rules.len() == other.rules.len()
            && self.rules.iter().zip(&other.rules).all(|((kind, rules), (other_kind, other_rules))| {
                kind == other_kind && (Arc::ptr_eq(rules, other_rules) || rules.has_same_origin(other_rules))
            })
    }
}

impl OutboundPart {
    pub(super) fn of(&self, ty: ResourceType) -> Layer {
        match ty {
            ResourceType::Cluster => self.clusters.clone(),
            ResourceType::Endpoint => self.endpoints.clone(),
            ResourceType::Listener => self.listeners.clone(),
            ResourceType::Secret | ResourceType::Route => Layer::default(),
        }
    }
}

/// The mesh without endpoints. They are added later.
struct WithoutEndpoints<'a>(&'a MeshView);

impl Destinations for WithoutEndpoints<'_> {
    fn port(&self, kri: &Kri) -> Option<DestinationPort> {
        Destinations::port(self.0, kri)
    }

    fn resolve(&self, namespace: &str, called: &Kri, backend: &BackendRef) -> Option<Kri> {
        Destinations::resolve(self.0, namespace, called, backend)
    }

    fn load_assignment(&self, cluster: &str, _: &Kri) -> Arc<ClusterLoadAssignment> {
        Arc::new(ClusterLoadAssignment { cluster_name: cluster.to_owned(), ..Default::default() })
    }
}

impl ProxyContext<'_> {
    /// The outbounds and the key under which proxies of this view share them. The `former` ones are kept if their inputs are unchanged.
    pub(super) fn outbound_part(&self, former: Option<&Arc<OutboundPart>>) -> (InputsHash, Arc<OutboundPart>) {
        let traits = self.class_traits();
        let affinity = Affinity::of(self);
        let labels = affinity.as_ref().map(|affinity| digest(affinity.key(self)));
        let usable = (self.addresses_with_outbounds(), self.takes_ipv6_endpoints(), self.outbound_scope());
        let proxy = digest((self.outbounds.hash, usable, traits, self.proxy_read_for(Part::Endpoints), labels));
        let key = digest((proxy, self.addresses_of_rules()));
        let part = self.view.cache.class(key, || {
            let rules = self.destination_rules().map(|rules| (rules.kind, Arc::clone(&rules.to))).collect();
            let inputs = OutboundPartInputs { proxy, rules, destinations: self.view.destinations_version() };
            let kept = former.filter(|former| former.inputs.as_ref().is_some_and(|former| former.is_same(&inputs)));
            kept.cloned().unwrap_or_else(|| {
                Arc::new(OutboundPart { inputs: Some(inputs), ..self.make_outbound_part(traits, affinity) })
            })
        });
        (key, part)
    }

    /// The rules of the kinds that say anything about destinations.
    fn destination_rules(&self) -> impl Iterator<Item = &Rules> {
        self.rules.values().filter(|rules| !rules.to.is_empty())
    }

    /// While the view exists, these identify the rules for destinations.
    fn addresses_of_rules(&self) -> Vec<(Kind, usize)> {
        self.destination_rules().map(|rules| (rules.kind, Arc::as_ptr(&rules.to) as usize)).collect()
    }

    /// Hash of what all outbounds depend on, besides destinations and rules.
    fn class_traits(&self) -> InputsHash {
        let tls = self.upstream_tls.as_ref().map(Message::encode_to_vec);
        let is_old = self.inputs.metadata.has_old_envoy();
        digest((&self.outbound_traits, is_old, &self.identity, tls, self.proxy_read_for(Part::Outbound)))
    }

    /// The resources of each outbound. All cached pieces that were used are added to `used`.
    fn outbound_resources(
        &self,
        traits: InputsHash,
        used: &mut Vec<Arc<OutboundResources>>,
    ) -> Vec<Arc<OutboundResources>> {
        let (routes, mut made) = (RouteInputs::new(self), Vec::new());
        for outbound in self.outbounds.list.iter() {
            let Some(port) = self.view.port(&outbound.destination) else { continue };
            let rules = self.rules_digest(&outbound.destination);
            let key = digest((outbound, port.client_hash, traits, rules, routes.of(&outbound.destination, rules)));
            let cached = |key| self.view.cache.outbound(key, || self.make_outbound_resources(outbound));
            let mut resources = cached(key);
            // Only now the backends are known. This proxy may have other rules for them than the one that came first.
            let own: Vec<_> = resources.backends.iter().map(|(backend, _)| self.rules_digest(backend)).collect();
            if resources.backends.iter().map(|(_, rules)| rules).ne(&own) {
                used.push(std::mem::replace(&mut resources, cached(digest((key, own)))));
            }
            used.push(Arc::clone(&resources));
            made.push(resources);
        }
        made
    }

    fn make_outbound_part(&self, traits: InputsHash, affinity: Option<Arc<Affinity>>) -> OutboundPart {
        self.view.cache.count(Count::OutboundPart);
        let mut part = OutboundPart { unapplied: self.outbounds.unapplied.clone(), ..OutboundPart::default() };
        let outbounds = self.outbound_resources(traits, &mut part._kept);
        let (mut listeners, mut clusters, mut endpoints) = (Vec::new(), Vec::new(), Vec::new());
        let destinations = self.usable_endpoints();
        // Without rules that edit endpoints, all proxies have the same ones.
        let endpoint_traits = self.has_rules_for(Part::Endpoints).then(|| self.proxy_read_for(Part::Endpoints));
        for resources in outbounds {
            listeners.extend(resources.listeners.iter().map(entry));
            for (cluster, destination) in &resources.clusters {
                clusters.push(entry(cluster));
                if let Some(destination) = destination {
                    let labels = affinity.as_ref().map(|it| it.labels_for(self, destination)).unwrap_or_default();
                    let resource =
                        self.endpoint_set(&destinations, &cluster.name, destination, endpoint_traits, &labels);
                    endpoints.push(VersionedResource::endpoints(resource, cluster));
                    part.unapplied.extend(destinations.problem(destination));
                }
            }
            part.unapplied.extend(resources.unapplied.iter().cloned());
        }
        part._affinity = affinity;
        let cache = &self.view.cache;
        part.listeners = cache.intern_layer(listeners);
        part.clusters = cache.intern_layer(clusters);
        part.endpoints = cache.intern_layer(endpoints);
        part
    }

    fn rules_digest(&self, destination: &Kri) -> InputsHash {
        let whole = destination.with_section("");
        let mesh = Kri::mesh(self.view.mesh());
        let said = self.destination_rules().filter_map(|rules| {
            let digests = self.view.policies().digests(&rules.to);
            let said = [destination, &whole, &mesh].map(|kri| digests.get(kri).copied());
            said.iter().any(Option::is_some).then_some((rules.kind, said))
        });
        digest(said.collect::<Vec<_>>())
    }

    fn make_outbound_resources(&self, outbound: &OutboundListener) -> OutboundResources {
        self.view.cache.count(Count::Outbound);
        let mut unapplied = Vec::new();
        let mut set = self.routed(std::slice::from_ref(outbound), &WithoutEndpoints(self.view), &mut unapplied);
        self.edit(Part::Outbound, &mut set, &mut unapplied);
        self.drop_invalid(&mut set, &mut unapplied);
        let backends = set.clusters.values().filter_map(|cluster| cluster.destination.as_ref());
        let backends = backends.filter(|backend| **backend != outbound.destination);
        let backends = backends.map(|backend| (backend.clone(), self.rules_digest(backend))).collect();
        let listeners = set.listeners.into_values().map(|listener| {
            let message = listener.pack();
            self.encoded(ResourceType::Listener, &message.name, &message)
        });
        let listeners = listeners.collect();
        let clusters = set.clusters.into_values().map(|cluster| {
            let destination = cluster.destination.clone().filter(|_| cluster.needs_endpoints());
            let message = cluster.pack();
            (self.encoded(ResourceType::Cluster, &message.name, &message), destination)
        });
        OutboundResources { listeners, clusters: clusters.collect(), backends, unapplied }
    }

    /// Listeners, clusters and endpoints of outbounds, with routes applied.
    pub(super) fn routed(
        &self,
        outbounds: &[OutboundListener],
        destinations: &dyn Destinations,
        unapplied: &mut Vec<Unapplied>,
    ) -> ResourceSet {
        let inputs =
            OutboundInputs { outbounds, traits: &self.outbound_traits, identity: self.identity.as_ref(), destinations };
        let of = |kind: Kind| self.rules.get(&kind).cloned().unwrap_or_else(|| Rules::none(kind));
        let (http, tcp) = (of(registry::MESH_HTTP_ROUTE), of(registry::MESH_TCP_ROUTE));
        let mut set = ResourceSet::new();
        mesh_http_route::generate(
            &inputs,
            |outbound| HttpRules::of(http.to.compute(&outbound.destination)?, unapplied),
            &mut set,
        );
        mesh_tcp_route::generate(
            &inputs,
            |outbound| TcpRules::of(&tcp, &http, &outbound.destination, unapplied),
            &mut set,
        );
        for outbound in outbounds {
            unapplied
                .extend([&http, &tcp].into_iter().flat_map(|rules| self.unused_backends(rules, &outbound.destination)));
        }
        set
    }

    /// The first backend of each item of a route that would have a destination if it named its namespace and zone.
    fn unused_backends(&self, routes: &Rules, called: &Kri) -> impl Iterator<Item = Unapplied> {
        routes.to.compute(called).into_iter().flat_map(|rule| &rule.origin).filter_map(move |item| {
            let referrer = self.view.settings().referrer(&item.policy.kri.namespace, Some(called));
            let (index, why) = (item.rule_index, Unresolved::OnlyElsewhere);
            let backend = backend::of_route(&item.policy.spec.to[index].conf)
                .find(|backend| referrer.resolve(backend, self.view.policies().destinations()).err() == Some(why))?;
            let message = format!("spec.to[{index}]: the backend {:?} is not used: {why}", backend.target.labels?);
            Some(Unapplied {
                key: item.policy.resource.key.clone(),
                reason: UnappliedReason::UnresolvedReference,
                message,
            })
        })
    }

    fn endpoint_set(
        &self,
        destinations: &UsableEndpoints<'_>,
        cluster: &Arc<str>,
        destination: &Kri,
        traits: Option<InputsHash>,
        labels: &Labels,
    ) -> Arc<EncodedResource> {
        let endpoints = self.view.port(destination).map(|port| port.endpoints.hash);
        let rules = traits.map(|traits| (self.rules_digest(destination), traits, labels));
        let key = digest((cluster, destination, endpoints, destinations.unusable(destination), rules));
        self.view.cache.endpoints(key, || {
            let mut set = ResourceSet::new();
            set.add_endpoints(EndpointsResource {
                origin: Origin::Outbound,
                destination: Some(destination.clone()),
                endpoints: destinations.load_assignment(cluster, destination),
            });
            // An invalid policy is already reported with the cluster.
            self.edit_as(&ProxyTraits { labels, ..self.traits() }, Part::Endpoints, &mut set, &mut Vec::new());
            let made = set.endpoints.into_values().next().map(|resource| resource.endpoints).unwrap_or_default();
            self.encoded(ResourceType::Endpoint, cluster, &*made)
        })
    }

    /// Encodes a resource, and shares it with proxies that have the same one.
    pub(super) fn encoded<T: prost::Message + prost::Name>(
        &self,
        ty: ResourceType,
        name: &str,
        message: &T,
    ) -> Arc<EncodedResource> {
        self.view.cache.count(Count::Encoded(ty));
        self.view.cache.intern(encode(ty, name, message))
    }
}

fn entry(resource: &Arc<EncodedResource>) -> VersionedResource {
    VersionedResource { resource: Arc::clone(resource), version: resource.hash }
}
