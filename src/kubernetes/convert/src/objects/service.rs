//! Services.

use model::Labels;
use serde::Deserialize;

use super::metadata::{ObjectMeta, or_default};
use super::pod::PortRef;
use crate::annotations::{Annotations, IGNORE, MACHINE_WORKLOAD};

/// A Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ServiceView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    pub spec: ServiceSpec,
    /// Where it is reached from outside.
    #[serde(deserialize_with = "or_default")]
    pub status: ServiceStatus,
}

/// The spec of a Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceSpec {
    /// Labels that its Pods have; without any, its endpoints are listed elsewhere.
    #[serde(deserialize_with = "or_default")]
    pub selector: Labels,
    #[serde(deserialize_with = "or_default")]
    pub ports: Vec<ServicePortView>,
    /// `ClusterIP` when empty.
    #[serde(rename = "type", deserialize_with = "or_default")]
    pub service_type: String,
    /// Its address; `None` as text for headless Services.
    #[serde(rename = "clusterIP", deserialize_with = "or_default")]
    pub cluster_ip: String,
    /// Addresses outside of the cluster that lead to it.
    #[serde(rename = "externalIPs", deserialize_with = "or_default")]
    pub external_ips: Vec<String>,
    /// `clusterIP`, followed by the second address of a dual-stack Service.
    #[serde(rename = "clusterIPs", deserialize_with = "or_default")]
    pub cluster_ips: Vec<String>,
    /// `ClientIP` if each caller keeps its endpoint.
    #[serde(deserialize_with = "or_default")]
    pub session_affinity: String,
    /// `Local` if calls to its cluster IPs stay on their node.
    #[serde(deserialize_with = "or_default")]
    pub internal_traffic_policy: String,
    /// `Local` if calls to its other addresses stay on their node, and keep the address of the client.
    #[serde(deserialize_with = "or_default")]
    pub external_traffic_policy: String,
    /// Which hints Kubernetes writes to its EndpointSlices.
    pub traffic_distribution: Option<String>,
}

impl ServiceSpec {
    /// Its cluster IPs. Other addresses never get a listener: users can write any in `externalIPs`, and a load balancer may do
    /// more than forward.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let all = std::iter::once(&self.cluster_ip).chain(self.cluster_ips.iter().skip(1));
        all.map(String::as_str).filter(|ip| !["", "None"].contains(ip))
    }

    /// The field that makes it reachable from outside the cluster.
    pub fn exposed_by(&self) -> Option<&'static str> {
        match self.service_type.as_str() {
            "NodePort" | "LoadBalancer" => Some("spec.type"),
            _ => self.external_ips.first().map(|_| "spec.externalIPs"),
        }
    }
}

/// A port of a Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServicePortView {
    /// Its name; may be empty when it is the only one.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// Its number.
    pub port: u16,
    /// Port of the container.
    #[serde(deserialize_with = "or_default")]
    pub target_port: PortRef,
    /// `TCP` when empty.
    #[serde(deserialize_with = "or_default")]
    pub protocol: String,
    /// The application protocol, such as `http`.
    pub app_protocol: Option<String>,
    /// Its port on every node.
    pub node_port: Option<u16>,
    /// Whether its name decides about its protocol if it declares none. The setting `protocolFromPortName` of the control plane.
    #[serde(skip)]
    pub takes_protocol_from_name: bool,
}

impl ServicePortView {
    /// Its name, else its number.
    pub fn section_name(&self) -> String {
        if self.name.is_empty() { self.port.to_string() } else { self.name.clone() }
    }

    /// Whether it takes connections of TCP.
    pub fn is_tcp(&self) -> bool {
        self.protocol.is_empty() || self.protocol == "TCP"
    }
}

/// Where a Service is reached from outside.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ServiceStatus {
    /// Its load balancer.
    #[serde(deserialize_with = "or_default")]
    pub load_balancer: LoadBalancerStatus,
}

impl ServiceStatus {
    /// The IP addresses and host names of its load balancer.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let all = self.load_balancer.ingress.iter().flat_map(|it| [it.ip.as_str(), it.hostname.as_str()]);
        all.filter(|address| !address.is_empty())
    }
}

/// The load balancer of a Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct LoadBalancerStatus {
    /// Its addresses.
    #[serde(deserialize_with = "or_default")]
    pub ingress: Vec<LoadBalancerIngress>,
}

/// An address of a load balancer.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct LoadBalancerIngress {
    /// Its name; may be empty.
    #[serde(deserialize_with = "or_default")]
    pub hostname: String,
    /// Its IP address; may be empty.
    #[serde(deserialize_with = "or_default")]
    pub ip: String,
}

impl ServiceView {
    /// Whether `kuma.io/ignore` keeps it out of the mesh.
    pub fn is_ignored(&self) -> bool {
        Annotations(&self.metadata.annotations).enabled(IGNORE) == Ok(Some(true))
    }

    /// The workload whose machines it includes.
    pub fn machine_workload(&self) -> Option<&str> {
        self.metadata.annotations.get(MACHINE_WORKLOAD).map(String::as_str)
    }

    /// Whether it is reached at this IP address or host name.
    pub fn has_address(&self, address: &str) -> bool {
        let external = self.spec.external_ips.iter().map(String::as_str);
        self.spec.addresses().chain(external).chain(self.status.addresses()).any(|own| own == address)
    }

    /// Whether these labels are those that it asks for. Keys in `ignored` do not count.
    pub fn matches(&self, labels: &Labels, ignored: &[String]) -> bool {
        let mut wanted = self.spec.selector.iter().filter(|(key, _)| !ignored.contains(key));
        wanted.all(|(key, value)| labels.get(key) == Some(value))
    }

    /// Whether it selects Pods, and those with these labels.
    pub fn selects(&self, labels: &Labels, ignored: &[String]) -> bool {
        !self.spec.selector.is_empty() && self.matches(labels, ignored)
    }
}
