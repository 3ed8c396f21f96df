//! The endpoints of a Kubernetes Service, as its MeshService lists them.
//!
//! They are part of the status, so one write changes the addresses, ports and endpoints of a service. They stay in their zone.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{MeshServiceStatus, ProtocolChange};
use crate::kinds::dataplane::Dataplane;
use crate::kinds::proto_json::is_default;
use crate::labels::MANAGED_BY;
use crate::resource::Resource;

/// The Pods in the EndpointSlices of a Service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceEndpoints {
    /// Sorted by name. A Pod can have several entries, with different ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodEndpoint>,
    /// Whether the Pods with sidecars are left out, because there are too many. The selector finds them instead.
    #[serde(skip_serializing_if = "is_default")]
    pub partial: bool,
    /// The ports that are changing between TCP and HTTP, by section name. Meanwhile callers use TCP and the inbounds use HTTP,
    /// because only that combination works with both the previous and the next protocol.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub protocol_changes: BTreeMap<String, ProtocolChange>,
}

/// A Pod of the Service's namespace, or a machine that the Service includes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PodEndpoint {
    /// The name of its Dataplane: `pod.namespace`, or the name of a machine.
    pub name: String,
    /// An IP address from the status of the Pod. With a sidecar, it is the address of the Dataplane.
    pub address: String,
    /// Ports of the Pod, by the section name of the service's port.
    pub ports: BTreeMap<String, u16>,
    /// Whether it gets calls.
    pub state: EndpointState,
    /// Whether the Pod is being deleted, so that nobody expects it to become ready again.
    #[serde(skip_serializing_if = "is_default")]
    pub terminating: bool,
    /// For a headless Service, whose Pods get calls in any state: whether its name leaves the Pod out, because that is not ready.
    #[serde(skip_serializing_if = "is_default")]
    pub hidden_from_dns: bool,
    /// Whether the Pod is known to have no sidecar on these ports. A missing Dataplane does not mean that.
    #[serde(skip_serializing_if = "is_default")]
    pub without_sidecar: bool,
    /// Whether the Pod uses the network of its node, so that it cannot have a sidecar.
    #[serde(skip_serializing_if = "is_default")]
    pub host_network: bool,
    /// Name of its node; may be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub node: String,
    /// The topology zones whose callers should use it: `hints.forZones`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub for_zones: Vec<String>,
    /// The nodes whose callers should use it: `hints.forNodes`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub for_nodes: Vec<String>,
}

impl PodEndpoint {
    /// Whether the Dataplane with its name accepts calls to a port of the Pod. That of a former Pod has another address.
    pub fn is_served_by(&self, dataplane: &Dataplane, port: u16) -> bool {
        !self.without_sidecar
            && dataplane.address() == self.address
            && dataplane.inbounds().iter().any(|inbound| inbound.port == u32::from(port))
    }
}

/// Whether an endpoint gets calls, from best to worst. Only the endpoints with the best state do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub enum EndpointState {
    /// It has the condition `ready`.
    Ready,
    /// It is ready, and new in the Service: its sidecar may not have the port yet, and callers may not accept its identity.
    Joining,
    /// It has the conditions `serving` and `terminating`.
    Terminating,
    /// It gets no calls, even if there is no other endpoint.
    #[default]
    NotReady,
}

impl EndpointState {
    /// The state of the endpoints that get calls, given those of all endpoints of a port; `None` if none does.
    pub fn called(states: impl IntoIterator<Item = Self>) -> Option<Self> {
        states.into_iter().min().filter(|best| *best != Self::NotReady)
    }
}

impl ServiceEndpoints {
    /// The list of a MeshService that was generated in this cluster. Users can write the status of other MeshServices.
    /// Without a list, such as just after an upgrade from Kuma, the selector decides.
    pub fn from_service(service: &Resource) -> Option<&Self> {
        let listed = service.status::<MeshServiceStatus>()?.endpoints.as_ref()?;
        (service.is_local() && service.label(MANAGED_BY) == Some("k8s-controller")).then_some(listed)
    }

    /// The names of the Dataplanes that a MeshService lists, in any state.
    pub fn dataplanes_of(service: &Resource) -> BTreeSet<&str> {
        let pods = Self::from_service(service).into_iter().flat_map(|listed| &listed.pods);
        pods.filter(|pod| !pod.without_sidecar).map(|pod| pod.name.as_str()).collect()
    }

    /// The endpoints of a port of the service, in any state, each with the port of its Pod.
    pub fn list_for_port(&self, section: &str) -> impl Iterator<Item = (&PodEndpoint, u16)> {
        self.pods.iter().filter_map(move |pod| Some((pod, *pod.ports.get(section)?)))
    }
}
