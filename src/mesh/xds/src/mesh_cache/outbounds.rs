//! The encoded resources that proxies share for outbounds, and for the routes and listeners of a gateway.

use std::collections::BTreeSet;
use std::sync::Arc;

use envoy_types::pb::envoy::extensions::access_loggers::file::v3::FileAccessLog;
use model::Kri;
use model::envoy::on_demand::{ENABLED_KEY, SAMPLE_PREFIX, SMALL_SCOPE_MAX};

use super::EncodedPart;
use crate::envoy::accesslog::AccessLog;
use crate::envoy::accesslog::access_log::ConfigType;
use crate::envoy::tcp_proxy::TcpProxy;
use crate::envoy::unpack;
use crate::generators::gateway::{GatewayFilters, HostRule};
use crate::names::is_service_in_mesh;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::ResourceSet;

/// All outbounds of a proxy.
#[derive(Debug)]
pub(crate) struct OutboundPart {
    pub(crate) all: EncodedPart,
    /// Ordered by address.
    pub(crate) each: Vec<Arc<OutboundResources>>,
    /// For a proxy that loads services on demand.
    pub(crate) runtime_keys: Arc<[String]>,
    pub(crate) _lookups: Lookups,
}

/// Shared values that were needed to find the outbounds. They are kept for the next list.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    pub(crate) outbounds: Vec<Arc<OutboundResources>>,
    pub(crate) backends: Vec<Arc<InputsHash>>,
    pub(crate) gateway_routes: Vec<Arc<GatewayRoute>>,
}

/// The resources of one outbound.
#[derive(Debug)]
pub(crate) struct OutboundResources {
    pub(crate) encoded: EncodedPart,
    pub(crate) address: String,
    /// Other destinations that its routes lead to, and the hash of the rules with which their clusters were made.
    pub(crate) backends: Vec<(Kri, InputsHash)>,
    /// `None` without an address.
    pub(crate) variant: Option<OutboundVariant>,
}

/// Outbounds of one variant differ only in values that validation has checked. So Envoy accepts all of them, or none.
///
/// Envoy cannot reject a resource that `kuma-dp` withholds. So one outbound of each variant is a sample, which is always loaded.
/// A rejection of the sample is diagnosed, and fails `kumactl wait`, as that of any other resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OutboundVariant(pub(crate) InputsHash);

/// A MeshHTTPRoute or MeshTCPRoute, with the policies for its backends applied.
#[derive(Debug)]
pub(crate) struct GatewayRoute {
    pub(crate) key: InputsHash,
    pub(crate) clusters: Arc<OutboundResources>,
    /// For each item of `to`.
    pub(crate) items: Vec<RouteItem>,
}

#[derive(Debug, Default)]
pub(crate) struct RouteItem {
    pub(crate) http: Vec<HostRule>,
    /// For all requests to its hostnames.
    pub(crate) host_filters: GatewayFilters,
    pub(crate) tcp: Option<Box<TcpProxy>>,
}

impl OutboundResources {
    /// For clusters without a listener, and for the listeners of a gateway.
    pub(crate) fn without_address(encoded: EncodedPart) -> Self {
        Self { encoded, address: String::new(), backends: Vec::new(), variant: None }
    }
}

/// `patched` is a hash of the patches that have matched the outbound, and of its policies; `None` if no patch has matched.
pub(crate) fn find_variant(set: &mut ResourceSet, patched: Option<InputsHash>) -> OutboundVariant {
    let mut files = BTreeSet::new();
    let mut protocols = Vec::new();
    for listener in set.listeners.values_mut() {
        files.extend(listener.hcms_mut().flat_map(|hcm| list_files(&hcm.access_log)));
        files.extend(listener.tcp_proxies_mut().flat_map(|proxy| list_files(&proxy.access_log)));
        protocols.push((is_service_in_mesh(listener.name()), listener.protocol));
    }
    // The first cluster with TLS makes Envoy subscribe to the secrets that all of them share.
    let has_tls = set.clusters.values().any(|resource| resource.cluster.transport_socket.is_some());
    OutboundVariant(digest((protocols, has_tls, files, patched)))
}

/// Only the machine of a proxy knows whether Envoy can open a log file.
fn list_files(loggers: &[AccessLog]) -> Vec<String> {
    let configs = loggers.iter().flat_map(|logger| &logger.config_type).map(|ConfigType::TypedConfig(config)| config);
    configs.filter_map(unpack::<FileAccessLog>).map(|log| log.path).collect()
}

/// The runtime keys that enable loading on demand, and name a sample of each variant; none for a small scope. Changes are sent in
/// the order of their names, so the first outbound in that order reaches Envoy no later than those that it stands for.
pub(crate) fn list_runtime_keys(outbounds: &[Arc<OutboundResources>]) -> Arc<[String]> {
    if outbounds.len() <= SMALL_SCOPE_MAX {
        return Arc::default();
    }
    let mut by_name = Vec::from_iter(outbounds);
    by_name.sort_by_key(|&outbound| outbound.encoded.listeners.entries().first().map(|entry| &entry.resource.name));
    let mut seen = BTreeSet::new();
    let samples = by_name.iter().filter(|outbound| outbound.variant.is_some_and(|variant| seen.insert(variant)));
    let resources = samples.flat_map(|sample| [&sample.encoded.listeners, &sample.encoded.clusters]);
    let names = resources.flat_map(|layer| layer.entries()).map(|entry| &entry.resource.name);
    let keys = names.filter(|name| is_service_in_mesh(name)).map(|name| format!("{SAMPLE_PREFIX}{name}"));
    keys.chain([ENABLED_KEY.to_owned()]).collect()
}
