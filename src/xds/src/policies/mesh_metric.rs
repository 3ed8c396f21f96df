//! MeshMetric: exposes the metrics of a proxy, or sends them to collectors.
//! Resource: Kuma `MeshMetric`. Adds: a listener and a cluster for each Prometheus backend, and the
//! document that tells kuma-dp what to collect. If kuma-dp cannot forward telemetry, each OpenTelemetry
//! backend gets a listener and a cluster as well.

mod document;

use model::kinds::mesh_metric::{MetricConf, OtelMetricBackend, Prometheus, PrometheusTlsMode};
use model::registry;

use super::otel::{Collector, clean_name, is_piped};
use super::{Edit, Part, PolicyPlugin, ProxyTraits, Reads};
use crate::bootstrap::Feature;
use crate::envoy::core::{DataSource, TrafficDirection, data_source::Specifier};
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::listener::{FilterChainMatch, Listener};
use crate::envoy::route::{RouteAction, route::Action};
use crate::envoy::tls::{CommonTlsContext, DownstreamTlsContext, TlsCertificate};
use crate::envoy::{BoolValue, pipe, socket_address};
use crate::generators::dynamic_config::{self, ListenerLocation};
use crate::generators::envoy_builders::{
    add_grpc_stats, cluster_route, http_connection_manager, prefix_match, route_configuration, static_cluster,
};
use crate::generators::internal_addresses::InternalAddresses;
use crate::generators::tls::transport_socket;
use crate::protocol::Protocol;
use crate::resource_set::{Chain, ClusterResource, ListenerResource, NetworkFilter, Origin, ResourceSet};

pub(super) const POLICY: PolicyPlugin =
    PolicyPlugin { kind: registry::MESH_METRIC, edits: &[(Part::Base, &[Reads::ProxyConf])], edit };

const DEFAULT_PORT: u16 = 5670;
const DEFAULT_PATH: &str = "/metrics";
const CONNECT_TIMEOUT_S: i64 = 5;

fn edit(edit: &mut Edit<'_>) {
    let Some(rules) = &edit.rules.proxy else { return };
    let Some(conf) = edit.faults.read::<MetricConf>(&rules.conf, rules.origin.last()) else { return };
    let backends = conf.backends.as_deref().unwrap_or_default();
    if backends.is_empty() {
        return;
    }
    let mut direct = Vec::new();
    for backend in backends {
        if let Some(prometheus) = backend.prometheus() {
            match certificate(prometheus, edit.proxy) {
                Err(why) => {
                    edit.faults.blame(rules.origin.last(), &format!("the port for Prometheus stays closed: {why}"))
                }
                Ok(certificate) => serve(prometheus, certificate, edit.proxy, edit.set),
            }
        }
        if let Some(otel) = backend.open_telemetry()
            && !is_piped(edit.proxy)
            && let Some(collector) = find(edit.proxy, otel)
        {
            let socket = push(&collector, edit.proxy, edit.set);
            direct.push(document::Export::new(&collector.name, socket, otel));
        }
    }
    let body = document::body(&conf, direct, edit.proxy);
    let place = ListenerLocation { work_dir: &edit.proxy.metadata.work_dir, ipv6: edit.proxy.metadata.ipv6_enabled };
    dynamic_config::add(edit.set, place, "meshmetric", body);
}

fn find(proxy: &ProxyTraits<'_>, otel: &OtelMetricBackend) -> Option<Collector> {
    Collector::find(proxy, otel.backend_ref.as_ref()?)
}

/// The certificate of kuma-dp, if the conf asks for TLS.
///
/// # Errors
/// Why the proxy cannot have that TLS. Kuma serves plain text then.
fn certificate(conf: &Prometheus, proxy: &ProxyTraits<'_>) -> Result<Option<TlsCertificate>, &'static str> {
    let (cert, key) = (&proxy.metadata.metrics_cert_path, &proxy.metadata.metrics_key_path);
    let file = |path: &str| DataSource { specifier: Some(Specifier::Filename(path.to_owned())), ..Default::default() };
    match conf.tls.as_ref().and_then(|tls| tls.mode.as_ref()) {
        None | Some(PrometheusTlsMode::Disabled) => Ok(None),
        Some(PrometheusTlsMode::ProvidedTls) if cert.is_empty() || key.is_empty() => Err(
            "ProvidedTLS needs KUMA_DATAPLANE_RUNTIME_METRICS_CERT_PATH and KUMA_DATAPLANE_RUNTIME_METRICS_KEY_PATH for kuma-dp",
        ),
        Some(PrometheusTlsMode::ProvidedTls) => Ok(Some(TlsCertificate {
            certificate_chain: Some(file(cert)),
            private_key: Some(file(key)),
            ..Default::default()
        })),
        Some(_) => Err("its tls.mode is not supported, expected ProvidedTLS or Disabled"),
    }
}

/// The listener for Prometheus. It forwards to kuma-dp.
fn serve(conf: &Prometheus, certificate: Option<TlsCertificate>, proxy: &ProxyTraits<'_>, set: &mut ResourceSet) {
    let client = conf.client().unwrap_or("default-backend");
    let name = format!("system_meshmetric_prometheus_{}", clean_name(client));
    let hijacker = proxy.socket(&format!("kuma-mh-{}-{}", proxy.name, proxy.mesh));
    let cluster = static_cluster(&name, CONNECT_TIMEOUT_S, pipe(&hijacker));
    set.add_cluster(ClusterResource::new(Origin::Prometheus, cluster));
    let path = if conf.path.is_empty() { DEFAULT_PATH } else { &conf.path };
    let port = u16::try_from(conf.port).ok().filter(|port| *port > 0).unwrap_or(DEFAULT_PORT);
    let message = Listener {
        address: Some(socket_address(proxy.address, port)),
        traffic_direction: TrafficDirection::Inbound.into(),
        enable_reuse_port: Some(BoolValue { value: proxy.metadata.has(Feature::ReusePort) }),
        stat_prefix: name.clone(),
        name: name.clone(),
        ..Default::default()
    };
    let plain = Chain::of(vec![NetworkFilter::Hcm(Box::new(hcm(&name, path, Some("/meshmetric"))))]);
    let chains = secured(plain, certificate);
    set.add_listener(ListenerResource::new(Origin::Prometheus, Protocol::Http, message, chains));
}

/// Adds TLS, if there is a certificate.
fn secured(plain: Chain, certificate: Option<TlsCertificate>) -> Vec<Chain> {
    let Some(certificate) = certificate else { return vec![plain] };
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

/// The listener through which kuma-dp sends metrics to a collector; returns its socket.
fn push(collector: &Collector, proxy: &ProxyTraits<'_>, set: &mut ResourceSet) -> String {
    let name = format!("system_meshmetric_otel_{}", clean_name(&collector.name));
    set.add_cluster(collector.cluster(&name, Origin::OpenTelemetry, proxy));
    let socket = proxy.socket(&format!("kuma-otel-{}", collector.name));
    let message =
        Listener { address: Some(pipe(&socket)), stat_prefix: name.clone(), name: name.clone(), ..Default::default() };
    let mut hcm = hcm(&name, "/", None);
    add_grpc_stats(&mut hcm);
    let chain = Chain::of(vec![NetworkFilter::Hcm(Box::new(hcm))]);
    set.add_listener(ListenerResource::new(Origin::OpenTelemetry, Protocol::Grpc, message, vec![chain]));
    socket
}

/// Routes requests under `path` to the cluster of the same name.
fn hcm(name: &str, path: &str, rewrite: Option<&str>) -> HttpConnectionManager {
    let mut route = cluster_route(prefix_match(path), name);
    if let Some(Action::Route(action)) = &mut route.action {
        let prefix_rewrite = rewrite.map(str::to_owned).unwrap_or_default();
        *action = RouteAction { timeout: None, prefix_rewrite, ..action.clone() };
    }
    let routes = route_configuration("", name, vec![route]);
    http_connection_manager(name, &InternalAddresses::none(), routes)
}

#[cfg(test)]
mod tests;
