//! Services, Pods, and who calls whom. Pods and services are numbered from 0.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) const MESH: &str = "default";
pub(crate) const SYSTEM_NAMESPACE: &str = "kuma-system";
/// The port of all services and inbounds.
pub(crate) const PORT: u16 = 8080;

/// The outbounds of the services have names that begin like this. The namespace follows.
const OUTBOUND_PREFIX: &str = "kri_msvc_default_default_";

/// Permitted callers of each service, if permissions are not the scope.
const CALLERS: usize = 5;

pub(crate) const PODS_PER_NODE: usize = 30;

const FIRST_ADDRESS: u32 = 0x0a00_0001;

/// The policies and labels of a mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub(crate) enum Profile {
    /// mTLS, transparent proxying and the default policies
    Bare,
    /// Also DNS, mesh-wide access logs, traces and metrics, a permission for each service, weighted routes for a tenth of
    /// them, and the labels of Deployments and StatefulSets
    Production,
    /// Also a mesh-wide MeshProxyPatch of clusters, listeners and HTTP filters
    Patched,
}

/// The profile and size of a mesh.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Mesh {
    pub(crate) profile: Profile,
    pub(crate) services: usize,
    pub(crate) pods: usize,
    /// Each service gets only this many others: those with the next numbers.
    pub(crate) permitted: Option<usize>,
    /// The services are spread over this many namespaces; zero outside Kubernetes.
    pub(crate) namespaces: usize,
}

impl Mesh {
    pub(crate) fn new(profile: Profile, services: usize, pods: usize, permitted: Option<usize>) -> Result<Self> {
        ensure!(
            (4..=pods).contains(&services),
            "--services is {services}: expected at least 4, and no more than the {pods} instances"
        );
        // The first service is the sample, and must reach the third, which has a route.
        ensure!(
            permitted.is_none_or(|count| (2..services).contains(&count)),
            "--permitted: expected 2 to {}",
            services - 1
        );
        Ok(Self { profile, services, pods, permitted, namespaces: 0 })
    }

    /// The service of a Pod.
    pub(crate) fn service(self, pod: usize) -> usize {
        pod % self.services
    }

    /// The namespace of a Pod and its service; empty outside Kubernetes.
    pub(crate) fn namespace(self, pod: usize) -> String {
        self.service(pod).checked_rem(self.namespaces).map(|number| format!("team-{number}")).unwrap_or_default()
    }

    /// How many services each proxy must get.
    pub(crate) fn reachable(self) -> usize {
        self.permitted.unwrap_or(self.services)
    }

    /// Whether the proxy of a Pod must get a service.
    pub(crate) fn reaches(self, pod: usize, service: usize) -> bool {
        let distance = (service + self.services - self.service(pod)) % self.services;
        self.permitted.is_none_or(|count| (1..=count).contains(&distance))
    }

    /// The services that may call a service.
    pub(crate) fn callers(self, service: usize) -> impl Iterator<Item = usize> {
        let count = self.permitted.unwrap_or(CALLERS).min(self.services - 1);
        (1..=count).map(move |distance| (service + self.services - distance) % self.services)
    }

    /// Whether encoded endpoints have all instances that a service had at the start.
    pub(crate) fn has_all_instances(self, service: usize, endpoints: &[u8]) -> bool {
        let pods = memchr::memmem::find_iter(endpoints, b"10.").filter_map(|start| {
            // In protobuf, a short text follows its length.
            let text = endpoints.get(start..start + usize::from(*endpoints[..start].last()?))?;
            str::from_utf8(text).ok()?.parse::<Ipv4Addr>().ok()?.to_bits().checked_sub(FIRST_ADDRESS)
        });
        pods.filter(|pod| (*pod as usize) < self.pods).count() >= (service..self.pods).step_by(self.services).len()
    }

    /// Whether a route sends some calls of a service to the next one.
    pub(crate) fn has_route(self, service: usize) -> bool {
        self.profile != Profile::Bare && service % 10 == 2 && service + 1 < self.services
    }

    /// The Dataplane of a Pod. Pods beyond the size of the mesh have a newer revision.
    pub(crate) fn dataplane(self, pod: usize) -> Value {
        let service = self.service(pod);
        let node = pod / PODS_PER_NODE;
        let mut dataplane = bare_dataplane(&pod_name(pod), service, &address(pod));
        if self.profile == Profile::Bare {
            return dataplane;
        }
        let app = workload(service);
        let index = pod / self.services;
        let revision = format!("7d4b{service:05x}{}", u8::from(pod >= self.pods));
        let mut label = |key: &str, value: &str| dataplane["labels"][key] = json!(value);
        label("app", &app);
        label("version", "v1");
        label("kubernetes.io/hostname", &format!("node-{node}"));
        label("topology.kubernetes.io/region", "eu-west-1");
        label("topology.kubernetes.io/zone", ["eu-west-1a", "eu-west-1b", "eu-west-1c"][node % 3]);
        if service.is_multiple_of(5) {
            label("controller-revision-hash", &format!("{app}-{revision}"));
            label("statefulset.kubernetes.io/pod-name", &format!("{app}-{index}"));
            label("apps.kubernetes.io/pod-index", &index.to_string());
        } else {
            label("pod-template-hash", &revision);
        }
        dataplane
    }
}

/// The name of a service and of its workload.
pub(crate) fn workload(service: usize) -> String {
    format!("service-{service}")
}

/// The name of the listener, cluster and endpoints of a service outside Kubernetes.
pub(crate) fn outbound(service: usize) -> String {
    format!("{OUTBOUND_PREFIX}_service-{service}_main")
}

/// The inverse of [`outbound`], in any namespace.
pub(crate) fn service_of(name: &str) -> Option<usize> {
    name.strip_prefix(OUTBOUND_PREFIX)?
        .strip_suffix("_main")?
        .rsplit_once('_')?
        .1
        .strip_prefix("service-")?
        .parse()
        .ok()
}

pub(crate) fn pod_name(pod: usize) -> String {
    format!("proxy-{pod}")
}

pub(crate) fn address(pod: usize) -> String {
    Ipv4Addr::from_bits(FIRST_ADDRESS + pod as u32).to_string()
}

/// A Dataplane with one HTTP inbound and no labels but its workload.
pub(crate) fn bare_dataplane(name: &str, service: usize, address: &str) -> Value {
    json!({
        "type": "Dataplane", "mesh": MESH, "name": name, "labels": {"kuma.io/workload": workload(service)},
        "networking": {
            "address": address,
            "inbound": [{"port": PORT, "protocol": "http", "name": "main"}],
            "transparentProxying": {"redirectPortInbound": 15006, "redirectPortOutbound": 15001},
        },
    })
}
