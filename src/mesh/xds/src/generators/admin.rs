//! Envoy's admin interface. The control plane reaches it over mTLS; everybody can reach only the
//! readiness probe.

use super::envoy_builders::{
    http_connection_manager, prefix_match, route_configuration, static_cluster, tls_inspector,
};
use super::internal_addresses::InternalAddresses;
use super::tls::{self, inline_bytes};
use crate::envoy::core::TrafficDirection;
use crate::envoy::hcm::http_connection_manager::CodecType;
use crate::envoy::listener::{FilterChain, FilterChainMatch, Listener};
use crate::envoy::route::{Route, RouteAction, route::Action, route_action::ClusterSpecifier};
use crate::envoy::tls::{
    CertificateValidationContext, CommonTlsContext, DownstreamTlsContext, TlsCertificate,
    common_tls_context::ValidationContextType, subject_alt_name_matcher::SanType,
};
use crate::envoy::{BoolValue, UInt32Value, pipe, socket_address};
use crate::names::{ENVOY_ADMIN, PROBE_READINESS};
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

/// The name that the certificate of an admin client must contain.
const CONTROL_PLANE: &str = "kuma-cp";

/// Certificates of the admin listener, PEM.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AdminCerts {
    /// The CA of the control plane's client certificate.
    pub ca: Vec<u8>,
    pub cert: Vec<u8>,
    pub key: Vec<u8>,
}

/// Inputs of the generator.
#[derive(Clone, Copy, Debug)]
pub struct AdminInputs<'a> {
    /// `networking.address` of the Dataplane.
    pub dataplane_address: &'a str,
    /// Address of Envoy's admin interface; empty means the default.
    pub admin_address: &'a str,
    /// Port of Envoy's admin interface; 0 means none.
    pub admin_port: u16,
    /// Unix socket of Envoy's admin interface; empty when it uses TCP.
    pub admin_socket_path: &'a str,
    /// Port of kuma-dp's readiness reporter.
    pub readiness_port: u16,
    /// Unix socket of the readiness reporter; empty when it uses its port.
    pub readiness_socket_path: &'a str,
    /// Certificates of the listener.
    pub certs: &'a AdminCerts,
}

/// Why the admin interface is not exposed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminListenerError {
    /// The proxy did not say where readiness is reported.
    #[error("ReadinessPort has to be in (0, 65535] range")]
    ReadinessPort,
    /// The admin address is not a loopback address.
    #[error(
        "envoy admin cluster is not allowed to have addresses other than \"\", \"127.0.0.1\", \"0.0.0.0\", \"::1\", \"::\""
    )]
    Address,
}

/// The resources of the admin interface; none when the proxy has no admin port.
///
/// # Errors
/// When an address from the proxy is not allowed. All other resources are unaffected.
pub fn generate(inputs: &AdminInputs<'_>) -> Result<ResourceSet, AdminListenerError> {
    let mut set = ResourceSet::new();
    if inputs.admin_port == 0 {
        return Ok(set);
    }
    if inputs.readiness_port == 0 {
        return Err(AdminListenerError::ReadinessPort);
    }
    let address = match inputs.admin_address {
        "" | "127.0.0.1" | "0.0.0.0" => "127.0.0.1",
        "::1" | "::" => "::1",
        _ => return Err(AdminListenerError::Address),
    };
    let admin = match inputs.admin_socket_path {
        "" => socket_address(address, inputs.admin_port),
        path => pipe(path),
    };
    let readiness = match inputs.readiness_socket_path {
        "" => socket_address(address, inputs.readiness_port),
        path => pipe(path),
    };
    for (name, endpoint) in [(ENVOY_ADMIN, admin), (PROBE_READINESS, readiness)] {
        set.add_cluster(ClusterResource::new(Origin::Admin, static_cluster(name, 5, endpoint)));
    }
    if inputs.dataplane_address != address {
        set.add_listener(listener(inputs));
    }
    Ok(set)
}

fn listener(inputs: &AdminInputs<'_>) -> ListenerResource {
    let internal = InternalAddresses::none();
    let hcm = |routes| {
        let config = route_configuration("", ENVOY_ADMIN, routes);
        vec![NetworkFilter::Hcm(Box::new(http_connection_manager(ENVOY_ADMIN, &internal, config)))]
    };
    let ready = || rewritten("/ready", PROBE_READINESS);
    let open = Chain::from_filters(hcm(vec![ready()]));
    let guarded = Chain {
        chain: FilterChain {
            filter_chain_match: Some(FilterChainMatch { transport_protocol: "tls".to_owned(), ..Default::default() }),
            transport_socket: Some(tls::transport_socket(&downstream_tls(inputs.certs))),
            ..Default::default()
        },
        filters: hcm(vec![ready(), rewritten("/", ENVOY_ADMIN)]),
    };
    let message = Listener {
        name: ENVOY_ADMIN.to_owned(),
        address: Some(socket_address(inputs.dataplane_address, inputs.admin_port)),
        traffic_direction: TrafficDirection::Inbound.into(),
        enable_reuse_port: Some(BoolValue { value: true }),
        listener_filters: vec![tls_inspector()],
        ..Default::default()
    };
    ListenerResource::new(Origin::Admin, Protocol::Http, message, vec![open, guarded])
}

/// Everybody can ask for readiness and metrics. With HTTP/2 one connection could have Envoy keep a thousand answers.
pub fn limit_open_listeners(set: &mut ResourceSet) {
    const BUFFER_BYTES: u32 = 32 << 10;
    for open in
        set.listeners.values_mut().filter(|listener| [Origin::Admin, Origin::Prometheus].contains(&listener.origin))
    {
        open.listener.per_connection_buffer_limit_bytes.get_or_insert(UInt32Value { value: BUFFER_BYTES });
        for filter in open.chains.iter_mut().flat_map(|chain| &mut chain.filters) {
            if let NetworkFilter::Hcm(hcm) = filter
                && hcm.codec_type() == CodecType::Auto
            {
                hcm.set_codec_type(CodecType::Http1);
            }
        }
    }
}

/// A route that keeps the path and has no timeout.
fn rewritten(prefix: &str, cluster: &str) -> Route {
    let action = RouteAction {
        prefix_rewrite: prefix.to_owned(),
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
        ..Default::default()
    };
    Route { r#match: Some(prefix_match(prefix)), action: Some(Action::Route(action)), ..Default::default() }
}

fn downstream_tls(certs: &AdminCerts) -> DownstreamTlsContext {
    let validation = CertificateValidationContext {
        trusted_ca: Some(inline_bytes(&certs.ca)),
        match_typed_subject_alt_names: vec![tls::exact_san(SanType::Dns, CONTROL_PLANE)],
        ..Default::default()
    };
    DownstreamTlsContext {
        require_client_certificate: Some(BoolValue { value: true }),
        common_tls_context: Some(CommonTlsContext {
            tls_certificates: vec![TlsCertificate {
                certificate_chain: Some(inline_bytes(&certs.cert)),
                private_key: Some(inline_bytes(&certs.key)),
                ..Default::default()
            }],
            validation_context_type: Some(ValidationContextType::ValidationContext(validation)),
            ..Default::default()
        }),
        ..Default::default()
    }
}
