//! MeshMetric: exposes the metrics of a proxy, or sends them to collectors.
//! Resource: Kuma `MeshMetric`. Adds: a listener and a cluster for each Prometheus backend, and the
//! document that tells kuma-dp what to collect.

mod document;

use model::kinds::mesh_metric::{MetricConf, Prometheus, PrometheusTlsMode};
use model::registry;

use super::otel::clean_name;
use super::{Edit, Part, PolicyPlugin, ProxyTraits, Reads};
use crate::envoy::core::{DataSource, TrafficDirection, data_source::Specifier};
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::listener::{FilterChainMatch, Listener, filter_chain_match::ConnectionSourceType};
use crate::envoy::route::{RouteAction, route::Action};
use crate::envoy::tls::{CommonTlsContext, DownstreamTlsContext, TlsCertificate};
use crate::envoy::{BoolValue, pipe, socket_address};
use crate::generators::dynamic_config::{self, ListenerLocation};
use crate::generators::envoy_builders::{
    cluster_route, http_connection_manager, prefix_match, route_configuration, static_cluster,
};
use crate::generators::internal_addresses::InternalAddresses;
use crate::generators::tls::transport_socket;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_METRIC,
    edits: &[(Part::Base, &[Reads::ProxyConf]), (Part::Documents, &[Reads::ProxyConf])],
    edit,
};

const DEFAULT_PATH: &str = "/metrics";
const CONNECT_TIMEOUT_S: i64 = 5;

fn edit(edit: &mut Edit<'_>) {
    let Some(rules) = &edit.rules.proxy else { return };
    let Some(conf) = edit.unapplied.read::<MetricConf>(&rules.conf, rules.origin.last()) else { return };
    let backends = conf.backends.as_deref().unwrap_or_default();
    if backends.is_empty() {
        return;
    }
    for prometheus in
        backends.iter().filter_map(|backend| backend.prometheus()).filter(|_| edit.part.has(Origin::Prometheus))
    {
        if let Err(why) = serve(prometheus, edit.proxy, edit.set) {
            edit.unapplied.blame(rules.origin.last(), &format!("the port for Prometheus stays closed: {why}"));
        }
    }
    if !edit.part.has(Origin::DynamicConfig) {
        return;
    }
    let body = document::body(&conf, edit.proxy);
    let place = ListenerLocation { work_dir: &edit.proxy.metadata.work_dir, ipv6: edit.proxy.metadata.ipv6_enabled };
    dynamic_config::add(edit.set, place, "meshmetric", body);
}

/// Why the port for Prometheus cannot have the TLS that its backend asks for.
#[derive(Debug, thiserror::Error)]
enum PrometheusTlsError {
    #[error(
        "ProvidedTLS needs KUMA_DATAPLANE_RUNTIME_METRICS_CERT_PATH and KUMA_DATAPLANE_RUNTIME_METRICS_KEY_PATH for kuma-dp"
    )]
    NoCertificate,
    #[error("its tls.mode is not supported, expected ActiveMTLSBackend, ProvidedTLS or Disabled")]
    UnknownMode,
}

/// The filter chains for the TLS mode of a backend.
///
/// # Errors
/// Why the proxy cannot use that mode. Kuma serves plain text then.
fn chains(plain: Chain, conf: &Prometheus, proxy: &ProxyTraits<'_>) -> Result<Vec<Chain>, PrometheusTlsError> {
    let cert = &proxy.metadata.metrics_cert_path;
    let key = &proxy.metadata.metrics_key_path;
    let file = |path: &str| DataSource { specifier: Some(Specifier::Filename(path.to_owned())), ..Default::default() };
    match conf.tls.as_ref().and_then(|tls| tls.mode.as_ref()) {
        None | Some(PrometheusTlsMode::Disabled) => Ok(vec![plain]),
        Some(PrometheusTlsMode::ActiveMtlsBackend) => Ok(with_mesh_identity(plain, proxy)),
        Some(PrometheusTlsMode::ProvidedTls) if cert.is_empty() || key.is_empty() => {
            Err(PrometheusTlsError::NoCertificate)
        }
        Some(PrometheusTlsMode::ProvidedTls) => Ok(with_certificate(
            plain,
            TlsCertificate { certificate_chain: Some(file(cert)), private_key: Some(file(key)), ..Default::default() },
        )),
        Some(PrometheusTlsMode::Unknown(_)) => Err(PrometheusTlsError::UnknownMode),
    }
}

/// The listener for Prometheus. It forwards to kuma-dp.
fn serve(conf: &Prometheus, proxy: &ProxyTraits<'_>, set: &mut ResourceSet) -> Result<(), PrometheusTlsError> {
    let client = conf.client().unwrap_or("default-backend");
    let name = format!("system_meshmetric_prometheus_{}", clean_name(client));
    let hijacker = proxy.socket(&format!("kuma-mh-{}-{}", proxy.name, proxy.mesh));
    let cluster = static_cluster(&name, CONNECT_TIMEOUT_S, pipe(&hijacker));
    let path = if conf.path.is_empty() { DEFAULT_PATH } else { &conf.path };
    let message = Listener {
        address: Some(socket_address(proxy.address, conf.listen_port())),
        traffic_direction: TrafficDirection::Inbound.into(),
        enable_reuse_port: Some(BoolValue { value: true }),
        stat_prefix: name.clone(),
        name: name.clone(),
        ..Default::default()
    };
    let plain = Chain::from_filters(vec![NetworkFilter::Hcm(Box::new(hcm(&name, path)))]);
    let chains = chains(plain, conf, proxy)?;
    set.add_cluster(ClusterResource::new(Origin::Prometheus, cluster));
    set.add_listener(ListenerResource::new(Origin::Prometheus, Protocol::Http, message, chains));
    Ok(())
}

/// Local scrapers use plain text. All others need a certificate that the mesh trusts, so a proxy without an identity
/// refuses them.
fn with_mesh_identity(plain: Chain, proxy: &ProxyTraits<'_>) -> Vec<Chain> {
    let mut local = plain.clone();
    local.chain.filter_chain_match.get_or_insert_default().set_source_type(ConnectionSourceType::SameIpOrLoopback);
    let Some(identity) = proxy.identity else { return vec![local] };
    let mut remote = plain;
    // The trust bundle decides which trust domains are accepted.
    remote.chain.transport_socket = Some(transport_socket(&identity.downstream([], proxy.upstream_tls.cloned())));
    vec![local, remote]
}

/// TLS with the certificate of kuma-dp.
fn with_certificate(plain: Chain, certificate: TlsCertificate) -> Vec<Chain> {
    let context = DownstreamTlsContext {
        common_tls_context: Some(CommonTlsContext { tls_certificates: vec![certificate], ..Default::default() }),
        ..Default::default()
    };
    let mut terminated = plain.clone();
    terminated.chain.filter_chain_match =
        Some(FilterChainMatch { transport_protocol: "tls".to_owned(), ..Default::default() });
    let mut tls = plain;
    tls.chain.transport_socket = Some(transport_socket(&context));
    vec![terminated, tls]
}

/// Routes requests under `path` to the cluster of the same name.
fn hcm(name: &str, path: &str) -> HttpConnectionManager {
    let mut route = cluster_route(prefix_match(path), name);
    if let Some(Action::Route(action)) = &mut route.action {
        let prefix_rewrite = "/meshmetric".to_owned();
        *action = RouteAction { timeout: None, prefix_rewrite, ..action.clone() };
    }
    let routes = route_configuration("", name, vec![route]);
    http_connection_manager(name, &InternalAddresses::none(), routes)
}

#[cfg(test)]
mod tests;
