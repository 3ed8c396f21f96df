//! The rules of routes for gateways. Each becomes an outbound to its first backend, so that policies edit it like that of a sidecar.

use std::collections::BTreeMap;

use identity::gateway_certificate::read_certificates;
use model::Kri;
use model::kinds::mesh_http_route::{BackendTls, HttpRouteRule};
use model::kinds::target_ref::BackendRef;

use super::routes::list_entries;
use super::{RuleApi, RuleSource};
use crate::envoy::route::VirtualHost;
use crate::generators::envoy_builders::workload_http_options;
use crate::generators::gateway::BackendClient;
use crate::generators::outbound::{OutboundListener, http_listener};
use crate::policies::destinations::{Backend, Clusters, OutboundInputs};
use crate::protocol::Protocol;
use crate::proxy_config::digest::digest;
use crate::resource_set::{ListenerResource, ResourceSet};

/// Why a gateway answers 500 instead of calling a port that exists.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GatewayBackendError {
    #[error("{0} does not serve HTTP: change the protocol of the port, or use a MeshTCPRoute")]
    NotHttp(Kri),
    #[error(
        "{0} is called with the mTLS of the mesh: remove tls and serve plain HTTP, or exclude the port from the mesh"
    )]
    Meshed(Kri),
    #[error("{0} cannot be verified: set tls.caCertificates to valid certificates")]
    NoCa(Kri),
    #[error("{0} is an external service: remove tls, and set it in the MeshExternalService")]
    External(Kri),
}

/// A listener with a virtual host for each match of the rule. Adds the clusters of its backends to `set`.
pub(crate) fn generate_rule(
    inputs: &OutboundInputs<'_>,
    client: &BackendClient<'_>,
    mesh: &Kri,
    (rule, source): (&HttpRouteRule, &RuleSource),
    set: &mut ResourceSet,
) -> (ListenerResource, Vec<GatewayBackendError>) {
    let mut first = None;
    let mut variants = BTreeMap::new();
    let mut errors = Vec::new();
    let mut resolve = |reference: &BackendRef, tls: Option<&BackendTls>| {
        let backend = Backend::resolve(inputs.destinations, &source.namespace, mesh, reference)?;
        let backend = adapt(backend, tls, source.written_as, client).map_err(|why| errors.push(why)).ok()?;
        first.get_or_insert_with(|| (backend.port.kri.clone(), backend.port.protocol));
        variants.extend(backend.variant.is_some().then(|| (backend.name_cluster().to_string(), tls.cloned())));
        Some(backend)
    };
    let mut clusters = Clusters::new(inputs.traits);
    let entries = list_entries(rule, source, None, &mut resolve, &mut clusters);
    clusters.finish(inputs, set);
    for (name, tls) in variants {
        let Some(resource) = set.clusters.get_mut(&name) else { continue };
        resource.http_options = workload_http_options(resource.protocol);
        if let Some(tls) = tls {
            resource.cluster.transport_socket = Some(client.build_socket(&tls, resource.protocol));
            resource.cluster.transport_socket_matches.clear();
        }
    }
    let (destination, protocol) = first.unwrap_or_else(|| (mesh.clone(), Protocol::Http));
    let mut listener = http_listener(&OutboundListener::new("", 0, destination), protocol, inputs.traits, Vec::new());
    for config in listener.route_configs_mut() {
        config.virtual_hosts =
            entries.iter().map(|it| VirtualHost { routes: it.routes(), ..Default::default() }).collect();
    }
    (listener, errors)
}

/// On a TCP port, and within TLS, no sidecar converts HTTP/2. The gateway then sends what the application expects.
fn adapt(
    mut backend: Backend,
    tls: Option<&BackendTls>,
    api: RuleApi,
    client: &BackendClient<'_>,
) -> Result<Backend, GatewayBackendError> {
    let port = &mut backend.port;
    match (port.protocol, tls) {
        (protocol, None) if protocol.is_http() => return Ok(backend),
        (Protocol::Mysql, _) | (Protocol::Tls, None) => return Err(GatewayBackendError::NotHttp(port.kri.clone())),
        (protocol, _) if protocol.is_http() => {}
        _ => port.protocol = if api == RuleApi::GrpcRoute { Protocol::Grpc } else { Protocol::Http },
    }
    let mut variant = port.protocol.as_str().to_owned();
    if let Some(tls) = tls {
        if port.is_external() {
            return Err(GatewayBackendError::External(port.kri.clone()));
        }
        if !port.has_plaintext && port.spiffe_ids.as_ref().is_some_and(|ids| !ids.is_empty()) {
            return Err(GatewayBackendError::Meshed(port.kri.clone()));
        }
        let cas = tls.ca_certificates.as_ref();
        if cas.map_or(client.system_ca_path.is_empty(), |pem| read_certificates(pem.as_bytes()).is_err()) {
            return Err(GatewayBackendError::NoCa(port.kri.clone()));
        }
        variant += &format!("-tls-{:x}", digest(tls));
    }
    Ok(Backend { variant: Some(variant), ..backend })
}
