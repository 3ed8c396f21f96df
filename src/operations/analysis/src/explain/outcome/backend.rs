//! Which callers the endpoints of a cluster accept.

use std::collections::BTreeMap;

use api_types::RequestVerdict;
use model::{Kri, sni};
use xds::envoy::cluster::cluster::DiscoveryType;
use xds::names::port_of_cluster;
use xds::view::{DataplaneEntry, Destination, Details, Port};
use xds::{MeshView, ProxyConfig};

use crate::envoy_config::{has_discovery, read_resource};
use crate::explain::endpoints::{Location, client_tls, locate, why_none};
use crate::explain::names::describe_port;
use crate::explain::server::{ClientTls, Instance, Receiver, instances};
use crate::permissions::CallerIdentity;

/// The endpoints that get the calls to a port, without those for failover.
#[derive(Default)]
pub(crate) struct Backend {
    /// As in an explanation.
    pub(crate) name: String,
    /// Why some endpoints cannot be evaluated. They count as accepting.
    pub(crate) unknown: Option<String>,
    why_empty: Option<&'static str>,
    client: Client,
    /// The distinct proxies of this zone, each with the number of its endpoints.
    receivers: Vec<(Receiver, usize)>,
    endpoint_count: usize,
}

/// How callers connect.
#[derive(Default)]
enum Client {
    #[default]
    Plaintext,
    /// Each caller has its own SPIFFE ID instead of the one in here.
    Tls(ClientTls),
    /// It is no proxy of this zone, so the handshake is assumed to succeed.
    Foreign { server_name: Option<String> },
}

impl Backend {
    /// Reads a cluster of `caller`. The result holds for all proxies that share the cluster and its endpoints.
    pub(crate) fn read(view: &MeshView, caller: &DataplaneEntry, config: &ProxyConfig, cluster: &str) -> Self {
        Self::read_generated(view, caller, config, cluster).unwrap_or_else(|| Self {
            name: cluster.to_owned(),
            unknown: Some("its cluster is missing, too large, or set by a MeshProxyPatch".to_owned()),
            ..Self::default()
        })
    }

    fn read_generated(view: &MeshView, caller: &DataplaneEntry, config: &ProxyConfig, name: &str) -> Option<Self> {
        let kri = Kri::parse(port_of_cluster(name))?;
        let service = view.destination(&kri)?;
        let port = service.port(&kri.section)?;
        let cluster = read_resource(config, name).ok()?.filter(|it| has_discovery(it, DiscoveryType::Eds))?;
        let assignment = read_resource(config, name).ok()??;
        let tls = client_tls(view, caller, &cluster);
        let local = instances(view, service, port);
        let mut endpoints = locate(view, &local, tls.is_some(), &assignment);
        endpoints.retain(|it| !it.standby);
        let mut proxies = Vec::new();
        let mut unknown = None;
        for endpoint in &endpoints {
            match &endpoint.location {
                Location::Proxy(instance) => proxies.push(*instance),
                Location::WithoutProxy(RequestVerdict::Allowed, _) => {}
                Location::WithoutProxy(..) => unknown = Some("an endpoint has no Dataplane".to_owned()),
                Location::Zone { name, .. } => unknown = Some(format!("zone {name} decides about the permission")),
            }
        }
        let why_empty = match service.details {
            _ if endpoints.is_empty() => Some(why_none(view, caller, service, port)),
            Details::Service { available: false, .. } => Some("the service has no ready instance in its zone"),
            _ => None,
        };
        Some(Self {
            name: describe_port(service, port).name,
            unknown: unknown.filter(|_| why_empty.is_none()),
            why_empty,
            client: tls.map_or(Client::Plaintext, Client::Tls),
            receivers: group_receivers(view, proxies),
            endpoint_count: endpoints.len(),
        })
    }

    /// The instances in this zone, for callers from other zones and clients without a proxy.
    pub(crate) fn for_foreign_callers(view: &MeshView, service: &Destination, port: &Port) -> Self {
        let local = instances(view, service, port);
        Self {
            name: describe_port(service, port).name,
            client: Client::Foreign { server_name: sni::server_name(&service.port_kri(port)).ok() },
            receivers: group_receivers(view, local.values()),
            endpoint_count: local.len(),
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.endpoint_count == 0
    }

    /// Whether all instances of both treat foreign callers alike.
    pub(crate) fn is_uniform_with(&self, other: &Self) -> bool {
        matches!((&self.receivers[..], &other.receivers[..]), ([(own, _)], [(others, _)]) if own.class() == others.class())
    }

    /// The share of the calls of this caller that fail, from 0 to 1. All endpoints count alike.
    pub(crate) fn failing_share(&self, spiffe_id: Option<&str>) -> f64 {
        if self.why_empty.is_some() {
            return 1.0;
        }
        let caller = self.identify(spiffe_id);
        let refusing = self.receivers.iter().filter(|(it, _)| {
            self.check_handshake(it, caller).is_some() || it.access.as_ref().is_some_and(|it| !it.accepts(caller))
        });
        refusing.map(|(_, count)| count).sum::<usize>() as f64 / self.endpoint_count.max(1) as f64
    }

    /// Why they fail.
    pub(crate) fn list_causes(&self, spiffe_id: Option<&str>) -> Vec<String> {
        let caller = self.identify(spiffe_id);
        let refusals = self.receivers.iter().filter_map(|(it, _)| {
            let denial = || Some(it.access.as_ref()?.decide(caller)).filter(|it| !it.allowed);
            self.check_handshake(it, caller).or_else(|| Some(denial()?.to_string()))
        });
        refusals.chain(self.why_empty.map(|why| format!("no endpoints: {why}"))).collect()
    }

    fn identify<'a>(&'a self, spiffe_id: Option<&'a str>) -> CallerIdentity<'a> {
        match &self.client {
            Client::Plaintext => CallerIdentity::default(),
            Client::Tls(tls) => CallerIdentity { spiffe_id, server_name: Some(&tls.server_name) },
            Client::Foreign { server_name } => CallerIdentity { spiffe_id, server_name: server_name.as_deref() },
        }
    }

    fn check_handshake(&self, receiver: &Receiver, caller: CallerIdentity<'_>) -> Option<String> {
        match &self.client {
            Client::Plaintext => receiver.check_handshake(None),
            Client::Tls(tls) => receiver.check_handshake(caller.spiffe_id.map(|id| (tls, id))),
            // Another zone cannot call a proxy without a certificate.
            Client::Foreign { .. } => caller.spiffe_id.and_then(|_| receiver.check_certificate()),
        }
    }
}

fn group_receivers<'a>(view: &MeshView, all: impl IntoIterator<Item = &'a Instance<'a>>) -> Vec<(Receiver, usize)> {
    let mut distinct = BTreeMap::new();
    for receiver in all.into_iter().map(|instance| Receiver::new(view, instance)) {
        distinct.entry(receiver.class()).or_insert((receiver, 0)).1 += 1;
    }
    distinct.into_values().collect()
}
