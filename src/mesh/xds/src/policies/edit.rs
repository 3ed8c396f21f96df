//! The inputs and outputs of a policy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::address::is_ipv6;
use model::transition::TlsLimits;
use model::{Fault, FaultReason, Key, Kri, Labels, Resource, labels, registry};
use policy::{Conf, InboundRules, Policy, ResourceRule, ResourceRules, Rules};
use serde::de::DeserializeOwned;

use super::Part;
use crate::bootstrap::ProxyMetadata;
use crate::envoy::core::Address;
use crate::envoy::pipe;
use crate::envoy::route::{Route, route::Action, route_action::ClusterSpecifier};
use crate::envoy::tcp_proxy::{TcpProxy, tcp_proxy};
use crate::envoy::tls::TlsParameters;
use crate::generators::inbound::InboundListener;
use crate::generators::internal_addresses::InternalAddresses;
use crate::generators::outbound::kuma_tags;
use crate::generators::tls::TlsIdentity;
use crate::generators::transparent_proxy;
use crate::generators::zone_proxy::listener::ZoneListener;
use crate::policies::authorizers::AuthorizationCheck;
use crate::policies::otel::mesh_receiver::MeshReceiver;
use crate::proxy_config::{ProxyValues, ProxyVariable};
use crate::resource_set::{Origin, ResourceSet};

/// Maximum length of a socket path without its suffix, in bytes. kuma-dp truncates longer ones in the same way.
pub(super) const SOCKET_PATH_LEN_MAX: usize = 98;

/// The handshakes that a proxy with a certificate accepts beyond its policies, for the sake of late peers. The default is nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ProxyTransition {
    /// Whether its inbounds accept plaintext.
    pub accepts_plaintext: bool,
    /// Whether mTLS is being turned off for it. Its permissions then apply as they do in plaintext.
    pub is_leaving: bool,
    /// Replaces the versions and ciphers of its policies.
    pub tls: Option<TlsLimits>,
}

/// What policies can read about a proxy. Each policy sees only what it declares.
#[derive(Clone, Copy, Debug)]
pub struct ProxyTraits<'a> {
    pub mesh: &'a str,
    pub name: &'a str,
    pub address: &'a str,
    pub labels: &'a Labels,
    pub zone: &'a str,
    /// The identity; without one the proxy uses plaintext.
    pub identity: Option<&'a TlsIdentity>,
    /// The handshakes that it accepts beyond its policies while mTLS changes.
    pub transition: &'a ProxyTransition,
    /// TLS versions and ciphers for connections in the mesh, if a MeshTLS sets them for the inbounds.
    pub upstream_tls: Option<&'a TlsParameters>,
    /// Trust domains of accepted workloads.
    pub trust_domains: &'a BTreeSet<String>,
    pub inbounds: &'a [InboundListener],
    /// For each of `inbounds`; empty without a MeshExternalAuthorization.
    pub authorization_checks: &'a [Vec<AuthorizationCheck>],
    /// Listeners of a zone proxy.
    pub zone_listeners: &'a [ZoneListener],
    /// Whether it is a zone ingress, a zone egress, or both: [`Origin::Ingress`] and [`Origin::Egress`].
    pub zone_origins: &'a BTreeSet<Origin>,
    /// The passthrough of the transparent proxy; `None` without redirection.
    pub passthrough: Option<&'a transparent_proxy::TransparentProxyInputs>,
    /// Source addresses that count as internal.
    pub internal: &'a InternalAddresses,
    /// See [`ProxyMetadata::has_old_envoy`]. Unlike the metadata, policies can read it in every part.
    pub has_old_envoy: bool,
    /// Whether its spans and logs name callers and requests. Those of other proxies stay as in Kuma, because a change would drain
    /// their listeners.
    pub has_named_telemetry: bool,
    /// The node metadata.
    pub metadata: &'a ProxyMetadata,
    /// The MeshOpenTelemetryBackends of the mesh.
    pub otel_backends: &'a [Arc<Resource>],
    /// The receivers of its telemetry that are in the mesh.
    pub receivers: &'a [MeshReceiver],
    /// See [`Self::value`].
    pub values: [&'a str; ProxyVariable::COUNT],
}

impl<'a> ProxyTraits<'a> {
    /// A text for a listener. It is usually a placeholder, so a policy may only copy it, and check whether it is empty.
    pub fn value(&self, variable: ProxyVariable) -> &'a str {
        self.values[variable as usize]
    }

    /// What the placeholders stand for.
    pub(crate) fn own_values(&self) -> ProxyValues {
        ProxyValues::new(|variable| match variable {
            ProxyVariable::Address => self.address.to_owned(),
            ProxyVariable::SocketAddress if is_ipv6(self.address) => format!("[{}]:0", self.address),
            ProxyVariable::SocketAddress => format!("{}:0", self.address),
            ProxyVariable::DataplaneKri => {
                Kri::new(&Key::new(registry::DATAPLANE, self.mesh, self.name), self.labels).to_string()
            }
            ProxyVariable::Workload => self.workload().unwrap_or_default().to_owned(),
            ProxyVariable::WorkloadKri => self.workload_kri(),
            ProxyVariable::Zone => self.labels.get(labels::ZONE).cloned().unwrap_or_default(),
            ProxyVariable::Tags => kuma_tags(self.labels),
            ProxyVariable::WorkDir => self.metadata.work_dir.clone(),
            ProxyVariable::AccessLogSocket => self.socket(&format!("kuma-al-{}-{}", self.name, self.mesh)),
        })
    }

    /// The workload for a listener, as in [`Self::value`], or `fallback` without a workload label.
    pub fn workload_or(&self, fallback: &'a str) -> &'a str {
        Some(self.value(ProxyVariable::Workload)).filter(|name| !name.is_empty()).unwrap_or(fallback)
    }

    /// The workload; `None` when the Dataplane has no workload label.
    pub fn workload(&self) -> Option<&str> {
        self.labels.get(labels::WORKLOAD).map(String::as_str).filter(|name| !name.is_empty())
    }

    /// The identifier of the workload; empty without one.
    fn workload_kri(&self) -> String {
        let Some(workload) = self.workload() else { return String::new() };
        let mut own = self.labels.clone();
        own.insert(labels::DISPLAY_NAME.to_owned(), workload.to_owned());
        Kri::new(&Key::new(registry::WORKLOAD, self.mesh, workload), &own).to_string()
    }

    /// `None` for a receiver of telemetry outside the mesh.
    pub(crate) fn find_receiver(&self, host: &str, port: u16) -> Option<&'a MeshReceiver> {
        self.receivers.iter().find(|it| it.address.host == host && it.address.port == port)
    }

    /// The socket that leads to a receiver.
    pub(crate) fn locate_receiver(&self, receiver: &MeshReceiver) -> Address {
        pipe(&self.socket(&receiver.name_socket()))
    }

    /// Path of a socket in the working directory of kuma-dp.
    pub fn socket(&self, file: &str) -> String {
        let mut path = if self.metadata.work_dir.is_empty() {
            file.to_owned()
        } else {
            format!("{}/{file}", self.metadata.work_dir)
        };
        while path.len() > SOCKET_PATH_LEN_MAX {
            path.pop();
        }
        path + ".sock"
    }
}

/// What could not be applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnappliedPolicies(pub Vec<Fault>);

impl UnappliedPolicies {
    /// Reads a merged conf. If it is invalid, the policy with the highest precedence is reported.
    pub fn read<T>(&mut self, conf: &Conf, blamed: Option<&Arc<Policy>>) -> Option<Arc<T>>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        match conf.typed() {
            Ok(typed) => Some(typed),
            Err(e) => {
                self.blame(blamed, &e.to_string());
                None
            }
        }
    }

    /// Reports an error of a policy, once.
    pub fn blame(&mut self, policy: Option<&Arc<Policy>>, message: &str) {
        if let Some(policy) = policy {
            let problem = Fault {
                key: policy.resource.key.clone(),
                reason: FaultReason::InvalidConfiguration,
                message: message.to_owned(),
            };
            if !self.0.contains(&problem) {
                self.0.push(problem);
            }
        }
    }

    /// The conf of an inbound for all clients; `None` when no rule has one, or when it is invalid.
    pub fn catch_all<T>(&mut self, rules: &InboundRules) -> Option<Arc<T>>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let last = rules.rules.iter().rev().find(|rule| rule.matched.is_none())?;
        self.read(rules.catch_all(), Some(&last.origin.policy))
    }

    /// The conf for a destination.
    pub fn to<T>(&mut self, rule: Option<&Arc<ResourceRule>>) -> Option<Arc<T>>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        let rule = rule?;
        self.read(&rule.conf, rule.origin.last().map(|origin| &origin.policy))
    }
}

/// The inputs and outputs of one policy for one proxy.
#[derive(Debug)]
pub struct Edit<'a> {
    /// The part that the resources belong to.
    pub part: Part,
    /// Its rules for the proxy.
    pub rules: &'a Rules,
    pub proxy: &'a ProxyTraits<'a>,
    /// The resources to edit.
    pub set: &'a mut ResourceSet,
    /// What could not be applied.
    pub unapplied: &'a mut UnappliedPolicies,
}

impl Edit<'_> {
    /// The conf of the rule for all destinations. It also applies to calls that leave without an outbound.
    pub(super) fn read_mesh_wide_conf<T>(&mut self) -> Option<Arc<T>>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        self.unapplied.to(self.rules.to.get(&Kri::mesh(self.proxy.mesh)))
    }
}

/// Finds the rules for the routes of outbounds.
pub(super) struct RouteRules<'a> {
    rules: &'a ResourceRules,
    /// The destinations of clusters, by their names.
    backends: BTreeMap<String, Kri>,
}

impl<'a> RouteRules<'a> {
    pub(super) fn new(rules: &'a ResourceRules, set: &mut ResourceSet) -> Self {
        let backends = set.destination_clusters_mut().map(|(backend, cluster)| (cluster.name().to_owned(), backend));
        Self { rules, backends: backends.collect() }
    }

    /// The rule of a route, if it is not that of its destination. The owner of a service has no say about requests that a route leads to the
    /// service of somebody else.
    pub(super) fn own(&self, route: &Route, destination: &Kri) -> Option<Arc<ResourceRule>> {
        let named = route.name.parse::<Kri>().ok().and_then(|own| self.rules.for_route(&own, destination));
        self.for_clusters(&clusters_of(route), named, destination)
    }

    /// The same for the connections of a TCP listener.
    pub(super) fn for_tcp(&self, proxy: &TcpProxy, destination: &Kri) -> Option<Arc<ResourceRule>> {
        let clusters = match proxy.cluster_specifier.as_ref()? {
            tcp_proxy::ClusterSpecifier::Cluster(name) => vec![&**name],
            tcp_proxy::ClusterSpecifier::WeightedClusters(weighted) => {
                weighted.clusters.iter().map(|it| &*it.name).collect()
            }
        };
        self.for_clusters(&clusters, None, destination)
    }

    fn for_clusters(
        &self,
        clusters: &[&str],
        named: Option<Arc<ResourceRule>>,
        destination: &Kri,
    ) -> Option<Arc<ResourceRule>> {
        let backends = clusters.iter().filter_map(|cluster| self.backends.get(*cluster));
        self.rules.for_backends(named, destination, backends)
    }
}

pub(super) fn clusters_of(route: &Route) -> Vec<&str> {
    let Some(Action::Route(action)) = &route.action else { return Vec::new() };
    match &action.cluster_specifier {
        Some(ClusterSpecifier::Cluster(name)) => vec![name],
        Some(ClusterSpecifier::WeightedClusters(weighted)) => weighted.clusters.iter().map(|it| &*it.name).collect(),
        _ => Vec::new(),
    }
}
