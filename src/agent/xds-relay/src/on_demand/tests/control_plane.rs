//! A delta xDS server for a few HTTP services. Like the real one, it sends clusters before what uses them, and removes them last.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bytes::Bytes;
use envoy_model::Type;
use envoy_types::pb::envoy::config::cluster::v3::{Cluster, cluster};
use envoy_types::pb::envoy::config::core::v3 as core;
use envoy_types::pb::envoy::config::listener::v3::{Filter, FilterChain, Listener, filter::ConfigType};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3 as hcm;
use envoy_types::pb::envoy::service::runtime::v3::Runtime;
use envoy_types::pb::google::protobuf::{BoolValue, StringValue, Struct, Value};
use model::envoy::on_demand::{ENABLED_KEY, SAMPLE_PREFIX};
use prost::Message;

use crate::messages::{
    CLUSTERS, DiscoveryRequest, DiscoveryResponse, ENDPOINTS, FILTERS, LISTENERS, ROUTES, RUNTIME, ResourceId,
};
use crate::messages::{encode_resource, pack};

pub(super) const SERVICES: usize = 8;
pub(super) const PASSTHROUGH: &str = "self_transparentproxy_passthrough_outbound_ipv4";
pub(super) const LAYER: &str = "layer";
/// In the order in which they are sent.
pub(super) const TYPES: [(Type, &str); 6] = [
    (Type::Runtime, RUNTIME),
    (Type::Cluster, CLUSTERS),
    (Type::Endpoint, ENDPOINTS),
    (Type::Filter, FILTERS),
    (Type::Route, ROUTES),
    (Type::Listener, LISTENERS),
];

pub(super) fn name_service(service: usize) -> String {
    format!("kri_msvc_default_zone__service-{service}_http")
}

pub(super) fn address_of(service: usize) -> SocketAddr {
    SocketAddr::from(([241, 0, 0, u8::try_from(service).unwrap()], 80))
}

pub(super) fn parse_type(type_url: &str) -> Type {
    TYPES.iter().find(|(_, url)| *url == type_url).unwrap().0
}

#[derive(Default)]
pub(super) struct ControlPlane {
    /// Each with its version and the service that its route leads to.
    services: BTreeMap<usize, (usize, usize)>,
    removed: BTreeSet<SocketAddr>,
    pub(super) sample: usize,
    pub(super) is_disabled: bool,
    pub(super) sent_resources: usize,
    counter: usize,
    subscriptions: BTreeMap<Type, Subscription>,
}

#[derive(Default)]
struct Subscription {
    names: BTreeSet<String>,
    versions: BTreeMap<String, String>,
    unanswered: Option<String>,
    has_responded: bool,
}

impl ControlPlane {
    pub(super) fn write(&mut self, service: usize, backend: usize) {
        self.counter += 1;
        let backend = if self.services.contains_key(&backend) { backend } else { service };
        self.services.insert(service, (self.counter, backend));
    }

    /// Does nothing while another service routes to it.
    pub(super) fn remove(&mut self, service: usize) {
        if !self.services.iter().any(|(other, (_, backend))| *other != service && *backend == service) {
            self.services.remove(&service);
            self.removed.insert(address_of(service));
        }
    }

    pub(super) fn was_removed(&self, address: SocketAddr) -> bool {
        self.removed.contains(&address)
    }

    pub(super) fn list_services(&self) -> impl Iterator<Item = usize> {
        self.services.keys().copied()
    }

    pub(super) fn requires(&self, service: usize) -> bool {
        self.is_disabled || service == self.sample
    }

    pub(super) fn find_version(&self, kind: Type, name: &str) -> Option<u64> {
        ResourceId::read(self.generate(kind).get(name)?).version.parse().ok()
    }

    pub(super) fn is_answered(&self) -> bool {
        self.subscriptions.values().all(|subscription| subscription.unanswered.is_none())
    }

    pub(super) fn forget_stream(&mut self) {
        self.subscriptions.clear();
    }

    pub(super) fn read_request(&mut self, encoded: Bytes) {
        let request = DiscoveryRequest::decode(encoded).unwrap();
        let kind = parse_type(&request.type_url);
        let is_first = !self.subscriptions.contains_key(&kind);
        let subscription = self.subscriptions.entry(kind).or_default();
        subscription.unanswered.take_if(|nonce| *nonce == request.nonce);
        for name in request.subscribe.iter().chain(&request.unsubscribe) {
            subscription.names.remove(name);
            subscription.versions.remove(name);
        }
        subscription.names.extend(request.subscribe);
        if is_first {
            subscription.versions = request.initial_versions;
        }
    }

    pub(super) fn list_responses(&mut self) -> Vec<Bytes> {
        let mut responses = Vec::new();
        let mut is_waiting = false;
        for (kind, type_url) in TYPES {
            let current = self.generate(kind);
            let may_remove = kind == Type::Listener || kind == Type::Cluster && self.has_sent_all_users();
            let Some(subscription) = self.subscriptions.get_mut(&kind) else {
                is_waiting |= matches!(kind, Type::Runtime | Type::Cluster);
                continue;
            };
            let is_wildcard = matches!(kind, Type::Cluster | Type::Listener);
            let resources = subscription.list_changed(&current, is_wildcard);
            let gone = subscription.versions.keys().filter(|name| may_remove && !current.contains_key(*name));
            // A cluster would wait for the endpoints of a removed service.
            let unknown = subscription.names.iter().filter(|name| {
                kind == Type::Endpoint && !current.contains_key(*name) && !subscription.versions.contains_key(*name)
            });
            let removed: Vec<_> = gone.chain(unknown).cloned().collect();
            let is_due = !resources.is_empty() || !removed.is_empty() || is_wildcard && !subscription.has_responded;
            if is_due && subscription.unanswered.is_none() && (!is_waiting || kind == Type::Endpoint) {
                self.counter += 1;
                self.sent_resources += resources.len();
                if is_wildcard {
                    subscription.versions.retain(|name, _| !removed.contains(name));
                } else {
                    subscription.versions.extend(removed.iter().map(|name| (name.clone(), String::new())));
                }
                subscription
                    .versions
                    .extend(resources.iter().map(|it| ResourceId::read(it)).map(|id| (id.name, id.version)));
                subscription.has_responded = true;
                let nonce = subscription.unanswered.insert(self.counter.to_string()).clone();
                let response =
                    DiscoveryResponse { type_url: type_url.into(), nonce, resources, removed, ..Default::default() };
                responses.push(response.encode_to_vec().into());
            }
            is_waiting |=
                matches!(kind, Type::Runtime | Type::Cluster) && (is_due || subscription.unanswered.is_some());
        }
        responses
    }

    /// Whether the proxy has answered the current listeners and routes.
    fn has_sent_all_users(&self) -> bool {
        let has_listeners = self
            .subscriptions
            .get(&Type::Listener)
            .is_some_and(|it| it.versions.keys().eq(self.generate(Type::Listener).keys()));
        let routes = self.subscriptions.get(&Type::Route);
        has_listeners
            && self.is_answered()
            && routes.is_none_or(|it| it.list_changed(&self.generate(Type::Route), false).is_empty())
    }

    fn generate(&self, kind: Type) -> BTreeMap<String, Bytes> {
        let text = |value: String| StringValue { value };
        let services = self.services.iter().filter_map(|(&service, &(version, backend))| {
            let name = name_service(service);
            Some(match kind {
                Type::Cluster => encode_resource(name, "1".into(), &build_cluster()),
                Type::Listener => encode_resource(name, "1".into(), &build_listener(service)),
                Type::Endpoint => encode_resource(name, version.to_string(), &text(String::new())),
                Type::Filter => encode_resource(name + "/http", version.to_string(), &text(String::new())),
                Type::Route => encode_resource(name, version.to_string(), &text(name_service(backend))),
                Type::Runtime | Type::Secret => return None,
            })
        });
        let passthrough = Listener { filter_chain_matcher: Some(Default::default()), ..Default::default() };
        let other = match kind {
            Type::Listener => Some(encode_resource(PASSTHROUGH.into(), "1".into(), &passthrough)),
            Type::Runtime => Some(self.encode_layer()),
            _ => None,
        };
        services.chain(other).map(|resource| (ResourceId::read(&resource).name, resource)).collect()
    }

    fn encode_layer(&self) -> Bytes {
        let keys = [ENABLED_KEY.to_owned(), format!("{SAMPLE_PREFIX}{}", name_service(self.sample))];
        let fields = keys.into_iter().filter(|_| !self.is_disabled).map(|key| (key, Value::default())).collect();
        let version = if self.is_disabled { SERVICES } else { self.sample };
        encode_resource(
            LAYER.into(),
            version.to_string(),
            &Runtime { name: LAYER.into(), layer: Some(Struct { fields }) },
        )
    }
}

impl Subscription {
    fn list_changed(&self, current: &BTreeMap<String, Bytes>, is_wildcard: bool) -> Vec<Bytes> {
        let wanted = current.iter().filter(|(name, _)| is_wildcard || self.names.contains(*name));
        let changed = wanted.filter(|(name, it)| self.versions.get(*name) != Some(&ResourceId::read(it).version));
        changed.map(|(_, resource)| resource.clone()).collect()
    }
}

fn build_cluster() -> Cluster {
    let cluster_discovery_type = Some(cluster::ClusterDiscoveryType::Type(cluster::DiscoveryType::Eds.into()));
    Cluster { cluster_discovery_type, eds_cluster_config: Some(Default::default()), ..Default::default() }
}

fn build_listener(service: usize) -> Listener {
    let rds = hcm::Rds { route_config_name: name_service(service), ..Default::default() };
    let route_specifier = Some(hcm::http_connection_manager::RouteSpecifier::Rds(rds));
    let default_config = Some(pack(&hcm::HttpConnectionManager { route_specifier, ..Default::default() }));
    let config_type =
        Some(ConfigType::ConfigDiscovery(core::ExtensionConfigSource { default_config, ..Default::default() }));
    let filters = vec![Filter { name: name_service(service) + "/http", config_type }];
    let port_specifier = Some(core::socket_address::PortSpecifier::PortValue(80));
    let socket =
        core::SocketAddress { address: address_of(service).ip().to_string(), port_specifier, ..Default::default() };
    Listener {
        address: Some(core::Address { address: Some(core::address::Address::SocketAddress(socket)) }),
        bind_to_port: Some(BoolValue { value: false }),
        filter_chains: vec![FilterChain { filters, ..Default::default() }],
        ..Default::default()
    }
}
