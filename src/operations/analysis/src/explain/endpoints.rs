//! Follows a request from the clusters of its caller to their endpoints.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{Caveat, EndpointGroup, ExplainedBackend, ExplainedService, RequestVerdict};
use model::Kri;
use model::kinds::mesh_external_service::MeshExternalService;
use model::registry::{MESH_CIRCUIT_BREAKER, MESH_HEALTH_CHECK, MESH_LOAD_BALANCING_STRATEGY, MESH_TIMEOUT};
use xds::MeshView;
use xds::envoy::cluster::Cluster;
use xds::envoy::cluster::cluster::DiscoveryType;
use xds::envoy::core::transport_socket::ConfigType;
use xds::envoy::endpoint::lb_endpoint::HostIdentifier;
use xds::envoy::endpoint::{ClusterLoadAssignment, LbEndpoint};
use xds::envoy::matcher::string_matcher::MatchPattern;
use xds::envoy::tls::common_tls_context::ValidationContextType;
use xds::envoy::tls::{SubjectAltNameMatcher, UpstreamTlsContext};
use xds::envoy::{unpack, value};
use xds::generators::outbound::PLAINTEXT_TAG;
use xds::names::port_of_cluster;
use xds::view::{DataplaneEntry, Destination, Details, Port};

use super::generated::{Configured, format_address};
use super::names::{ExplainError, describe_port};
use super::plan::describe_plan;
use super::server::{ArrivingCall, ClientTls, Instance, ServerSide, empty_group, instances, trusted_domains};
use super::{probes, values};
use crate::envoy_config::has_discovery;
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
        let cluster = self.proxy.resource::<Cluster>(name)?;
        let gateway = self.proxy.entry.gateway.as_ref().zip(known);
        let direct = gateway
            .and_then(|(gateway, (service, port))| view.find_direct_service(&service.port_kri(port), gateway.name()));
        let with_eds = cluster.actual.as_ref().filter(|it| direct.is_some() || has_discovery(it, DiscoveryType::Eds));
        let Some(((service, port), with_eds)) = known.zip(with_eds) else {
            let message = "unknown: the cluster is missing, or a MeshProxyPatch sets its endpoints";
            let service = ExplainedService { name: name.to_owned(), kri: name.to_owned() };
            let endpoints = vec![empty_group(view, RequestVerdict::Unknown, message)];
            return Ok(ExplainedBackend { service, percent, values: Vec::new(), endpoints, zones: Vec::new() });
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
            tls: client_tls(view, self.proxy.entry, with_eds),
            request: request.cloned(),
        };
        let assignment = self.proxy.resource::<ClusterLoadAssignment>(name)?.actual.unwrap_or_default();
        let mut endpoints = match direct {
            Some((_, spec)) => describe_direct_calls(view, spec),
            None => self.endpoints(service, port, &call, &assignment),
        };
        if endpoints.is_empty() {
            let message = format!("no endpoints: {}", why_none(view, self.proxy.entry, service, port));
            endpoints.push(empty_group(view, RequestVerdict::Failed, message));
        }
        let zones = describe_plan(&self.proxy.view().plan_zones(self.proxy.entry, name));
        Ok(ExplainedBackend { service: describe_port(service, port), percent, values, endpoints, zones })
    }

    fn endpoints(
        &mut self,
        service: &Destination,
        port: &Port,
        call: &ArrivingCall,
        assignment: &ClusterLoadAssignment,
    ) -> Vec<EndpointGroup> {
        let facts = self.proxy.facts;
        let local = instances(facts.view, service, port);
        let mut here = ServerSide::default();
        let mut ingresses = BTreeMap::<_, Vec<_>>::new();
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

/// The servers of an external service that a gateway calls itself.
fn describe_direct_calls(view: &MeshView, service: &MeshExternalService) -> Vec<EndpointGroup> {
    let mut side = ServerSide::default();
    for endpoint in service.endpoints() {
        let message = "allowed by directGateways: without a zone egress, no permission is checked";
        side.add(
            empty_group(view, RequestVerdict::Allowed, message),
            format!("{}:{}", endpoint.address, endpoint.port),
            None,
        );
    }
    side.groups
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
        priority: u32,
    },
}

/// The endpoints of a load assignment. `local` are the [`instances`] of its port.
pub(super) fn locate<'a>(
    view: &MeshView,
    local: &'a BTreeMap<String, Instance<'a>>,
    uses_tls: bool,
    assignment: &ClusterLoadAssignment,
) -> Vec<LocatedEndpoint<'a>> {
    let all = assignment.endpoints.iter().flat_map(|group| group.lb_endpoints.iter().map(move |it| (group, it)));
    let first = all.clone().map(|(group, _)| group.priority).min();
    let located = all.map(|(group, endpoint)| {
        let zone = group.locality.as_ref().map_or("", |it| &it.zone);
        let address = match &endpoint.host_identifier {
            Some(HostIdentifier::Endpoint(host)) => format_address(host.address.as_ref()),
            Some(HostIdentifier::EndpointName(_)) | None => String::new(),
        };
        // A Dataplane can have a former name of this zone, and the networks of zones can overlap.
        let is_in_zone = |own: &str| zone.is_empty() || zone == own;
        let location = match local.get(&address).filter(|it| is_in_zone(&Kri::from_resource(&it.entry.resource).zone)) {
            Some(instance) => Location::Proxy(instance),
            None if !is_in_zone(&view.settings().zone) => {
                Location::Zone { name: zone.to_owned(), priority: group.priority }
            }
            None if !uses_tls || has_plaintext_tag(endpoint) => Location::WithoutProxy(
                RequestVerdict::Allowed,
                "allowed in plaintext: without a sidecar, no permission is checked",
            ),
            None => Location::WithoutProxy(RequestVerdict::Unknown, "unknown: no Dataplane has this address"),
        };
        LocatedEndpoint { address, standby: Some(group.priority) != first, location }
    });
    located.collect()
}

fn has_plaintext_tag(endpoint: &LbEndpoint) -> bool {
    let tags = endpoint.metadata.as_ref().and_then(|it| it.filter_metadata.get("envoy.transport_socket_match"));
    let tag = tags.and_then(|tags| tags.fields.get(PLAINTEXT_TAG.0)?.kind.as_ref());
    matches!(tag, Some(value::Kind::StringValue(text)) if text == PLAINTEXT_TAG.1)
}

/// Why a caller has no endpoints for a port.
pub(super) fn why_none(view: &MeshView, caller: &DataplaneEntry, service: &Destination, port: &Port) -> &'static str {
    let exist = view.port(&service.port_kri(port)).is_some_and(|port| !port.endpoints.endpoints.is_empty());
    match &service.details {
        Details::External(_) if view.zone_egresses().is_empty() && caller.gateway.is_some() => {
            "add the gateway to directGateways of the external service, or run a zone egress in this zone"
        }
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
pub(super) fn client_tls(view: &MeshView, caller: &DataplaneEntry, cluster: &Cluster) -> Option<ClientTls> {
    let ConfigType::TypedConfig(config) = cluster.transport_socket.as_ref()?.config_type.as_ref()?;
    let context: UpstreamTlsContext = unpack(config).unwrap_or_default();
    Some(ClientTls {
        spiffe_id: identity_of(view, caller)?,
        accepted_ids: list_accepted_ids(&context).unwrap_or_default(),
        server_name: context.sni,
        trusted_domains: trusted_domains(view, caller),
    })
}

/// The exact names that a client accepts in certificates; `None` if it does not validate them in the generated way.
fn list_accepted_ids(context: &UpstreamTlsContext) -> Option<BTreeSet<String>> {
    let validation = context.common_tls_context.as_ref()?.validation_context_type.as_ref()?;
    let ValidationContextType::CombinedValidationContext(combined) = validation else { return None };
    let read_exact = |name: &SubjectAltNameMatcher| {
        let MatchPattern::Exact(id) = name.matcher.as_ref()?.match_pattern.as_ref()? else { return None };
        Some(id.clone())
    };
    Some(
        combined
            .default_validation_context
            .as_ref()?
            .match_typed_subject_alt_names
            .iter()
            .filter_map(read_exact)
            .collect(),
    )
}
