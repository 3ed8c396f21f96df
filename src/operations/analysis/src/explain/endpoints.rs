//! Follows a request from the clusters of its caller to their endpoints.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{Caveat, EndpointGroup, ExplainedBackend, ExplainedService, RequestVerdict};
use model::Kri;
use model::registry::{MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_LOAD_BALANCING_STRATEGY, MESH_TIMEOUT};
use serde_json::Value;
use xds::generators::outbound::PLAINTEXT_TAG;
use xds::names::port_of_cluster;
use xds::view::{DataplaneEntry, Destination, Details, Port};
use xds::{MeshView, ResourceType};

use super::generated::{Configured, address_of};
use super::names::{ExplainError, describe_port};
use super::server::{ArrivingCall, ClientTls, Instance, ServerSide, empty_group, instances, trusted_domains};
use super::{probes, values};
use crate::json::{list, text};
use crate::permissions::{ArrivingRequest, identity_of};

/// Explains backends, and collects what concerns the whole answer.
pub(super) struct Backends<'a> {
    proxy: &'a Configured<'a>,
    pub(super) caveats: BTreeSet<Caveat>,
    pub(super) questions: BTreeSet<(String, ArrivingCall)>,
}

impl<'a> Backends<'a> {
    pub(super) fn new(proxy: &'a Configured<'a>) -> Self {
        Self { proxy, caveats: BTreeSet::new(), questions: BTreeSet::new() }
    }

    /// The backends of a route that takes `percent` of the requests.
    pub(super) fn follow(
        &mut self,
        clusters: &[(&str, f64)],
        percent: f64,
        request: Option<&ArrivingRequest>,
    ) -> Result<Vec<ExplainedBackend>, ExplainError> {
        let total: f64 = clusters.iter().map(|(_, weight)| weight).sum();
        clusters.iter().map(|(name, weight)| self.backend(name, percent * weight / total, request)).collect()
    }

    fn backend(
        &mut self,
        name: &str,
        percent: f64,
        request: Option<&ArrivingRequest>,
    ) -> Result<ExplainedBackend, ExplainError> {
        let view = self.proxy.facts.view;
        let known = Kri::parse(port_of_cluster(name))
            .and_then(|kri| view.destination(&kri).and_then(|it| Some((it, it.port(&kri.section)?))));
        let cluster = self.proxy.resource(ResourceType::Cluster, name)?;
        let Some((service, port)) = known.filter(|_| cluster.json["type"] == "EDS") else {
            let message = "unknown: the cluster is missing, or a MeshProxyPatch sets its endpoints";
            let service = ExplainedService { name: name.to_owned(), kri: name.to_owned() };
            let endpoints = vec![empty_group(view, RequestVerdict::Unknown, message)];
            return Ok(ExplainedBackend { service, percent, values: Vec::new(), endpoints });
        };
        let rules = [MESH_TIMEOUT, MESH_LOAD_BALANCING_STRATEGY].map(|kind| self.proxy.rules(kind).to);
        let rules = rules.iter().filter_map(|to| to.for_destination(&service.port_kri(port)));
        let mut values: Vec<_> = rules.flat_map(|rule| values::collect_for_destination(rule)).collect();
        for kind in [MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK] {
            let to = self.proxy.rules(kind).to;
            values.extend(
                to.compute(&service.port_kri(port)).into_iter().flat_map(|it| values::collect_for_destination(it)),
            );
        }
        probes::cluster(&mut values, &cluster);
        values.retain(|it| it.is(MESH_TIMEOUT, "connectionTimeout") || it.kind != MESH_TIMEOUT.name);
        let call = ArrivingCall {
            port: service.port_kri(port).to_string(),
            tls: client_tls(view, self.proxy.entry, &cluster.json),
            request: request.cloned(),
        };
        let assignment = self.proxy.resource(ResourceType::Endpoint, name)?.json;
        let mut endpoints = self.endpoints(service, port, &call, &assignment);
        if endpoints.is_empty() {
            let message = format!("no endpoints: {}", why_none(view, self.proxy.entry, service, port));
            endpoints.push(empty_group(view, RequestVerdict::Failed, message));
        }
        Ok(ExplainedBackend { service: describe_port(service, port), percent, values, endpoints })
    }

    fn endpoints(
        &mut self,
        service: &Destination,
        port: &Port,
        call: &ArrivingCall,
        assignment: &Value,
    ) -> Vec<EndpointGroup> {
        let facts = self.proxy.facts;
        let local = instances(facts.view, service, port);
        let (mut here, mut ingresses) = (ServerSide::default(), BTreeMap::<_, Vec<_>>::new());
        for LocatedEndpoint { address, standby, location } in locate(facts.view, &local, call.tls.is_some(), assignment)
        {
            match location {
                Location::Proxy(instance) => here.add_instance(facts, call, instance, standby),
                Location::WithoutProxy(verdict, message) => {
                    here.add(EndpointGroup { standby, ..empty_group(facts.view, verdict, message) }, address, None);
                }
                Location::Zone { name, priority } => {
                    ingresses.entry((priority, name, standby)).or_default().push(address)
                }
            }
        }
        for ((_, zone, standby), via) in ingresses {
            self.questions.insert((zone.clone(), call.clone()));
            let message = "unknown: this zone decides about the permission".to_owned();
            here.groups.push(EndpointGroup { zone, standby, via, message, ..EndpointGroup::default() });
        }
        self.caveats.extend(here.caveats);
        here.groups
    }
}

/// An endpoint of a cluster.
pub(super) struct LocatedEndpoint<'a> {
    address: String,
    /// Whether it gets requests only when others fail.
    pub(super) standby: bool,
    pub(super) location: Location<'a>,
}

/// What listens at the address of an endpoint.
pub(super) enum Location<'a> {
    Proxy(&'a Instance<'a>),
    /// Something else in this zone, with the result of a call.
    WithoutProxy(RequestVerdict, &'static str),
    /// The ingress of another zone.
    Zone {
        name: String,
        priority: u64,
    },
}

/// The endpoints of a load assignment. `local` are the [`instances`] of its port.
pub(super) fn locate<'a>(
    view: &MeshView,
    local: &'a BTreeMap<String, Instance<'a>>,
    uses_tls: bool,
    assignment: &Value,
) -> Vec<LocatedEndpoint<'a>> {
    let localities = list(&assignment["endpoints"]).iter();
    let all = localities.flat_map(|locality| list(&locality["lbEndpoints"]).iter().map(move |it| (locality, it)));
    let priority = |locality: &Value| locality["priority"].as_u64().unwrap_or_default();
    let first = all.clone().map(|(locality, _)| priority(locality)).min();
    let located = all.map(|(locality, endpoint)| {
        let (zone, address) = (text(&locality["locality"]["zone"]), address_of(&endpoint["endpoint"]));
        // A Dataplane can have a former name of this zone, and the networks of zones can overlap.
        let is_in_zone = |own: &str| zone.is_empty() || zone == own;
        let tags = &endpoint["metadata"]["filterMetadata"]["envoy.transport_socket_match"];
        let location = match local.get(&address).filter(|it| is_in_zone(&Kri::from_resource(&it.entry.resource).zone)) {
            Some(instance) => Location::Proxy(instance),
            None if !is_in_zone(&view.settings().zone) => {
                Location::Zone { name: zone.to_owned(), priority: priority(locality) }
            }
            None if !uses_tls || tags[PLAINTEXT_TAG.0] == PLAINTEXT_TAG.1 => Location::WithoutProxy(
                RequestVerdict::Allowed,
                "allowed in plaintext: without a sidecar, no permission is checked",
            ),
            None => Location::WithoutProxy(RequestVerdict::Unknown, "unknown: no Dataplane has this address"),
        };
        LocatedEndpoint { address, standby: Some(priority(locality)) != first, location }
    });
    located.collect()
}

/// Why a caller has no endpoints for a port.
pub(super) fn why_none(view: &MeshView, caller: &DataplaneEntry, service: &Destination, port: &Port) -> &'static str {
    let exist = view.port(&service.port_kri(port)).is_some_and(|port| !port.endpoints.endpoints.is_empty());
    match &service.details {
        Details::External(_) if view.zone_egresses().is_empty() => {
            "an external service needs a zone egress in this zone"
        }
        Details::Service { .. } if !service.is_local && !view.gets_certificate(caller) => {
            "calls to other zones need a MeshIdentity"
        }
        _ if exist => "load balancing rules exclude all instances, or the caller cannot use their addresses",
        Details::External(_) => "a Secret in the TLS settings of the service is missing",
        Details::Service { .. } if service.is_local => "the service has no ready instance",
        Details::Service { .. } => "the zone of the service has no zone ingress with an address",
        Details::MultiZone(_) => "no reachable MeshService that it selects has an instance on this port",
    }
}

/// `None` if the cluster uses plaintext.
pub(super) fn client_tls(view: &MeshView, caller: &DataplaneEntry, cluster: &Value) -> Option<ClientTls> {
    let context = cluster["transportSocket"].get("typedConfig")?;
    let validation = &context["commonTlsContext"]["combinedValidationContext"]["defaultValidationContext"];
    let accepted = list(&validation["matchTypedSubjectAltNames"]).iter();
    Some(ClientTls {
        spiffe_id: identity_of(view, caller)?,
        server_name: text(&context["sni"]).to_owned(),
        accepted_ids: accepted.map(|name| text(&name["matcher"]["exact"]).to_owned()).collect(),
        trusted_domains: trusted_domains(view, caller),
    })
}
