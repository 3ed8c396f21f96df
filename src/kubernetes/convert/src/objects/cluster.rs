//! Namespaces, nodes and the endpoints of Services.

use serde::Deserialize;
use serde_json::Value;

use super::metadata::{ObjectMeta, or_default};

/// A Namespace or another object of which only the metadata matter.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct MetadataView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
}

/// A Node.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodeView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    /// Which Pods it takes.
    #[serde(deserialize_with = "or_default")]
    pub spec: NodeSpec,
    #[serde(deserialize_with = "or_default")]
    pub status: NodeStatus,
}

/// Which Pods a Node takes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodeSpec {
    /// What keeps Pods away that do not tolerate it.
    #[serde(deserialize_with = "or_default")]
    pub taints: Vec<Value>,
}

/// How a Node fares.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodeStatus {
    #[serde(deserialize_with = "or_default")]
    pub addresses: Vec<NodeAddress>,
}

/// An address of a Node.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct NodeAddress {
    /// `ExternalIP`, `InternalIP` or another type.
    #[serde(rename = "type")]
    pub kind: String,
    pub address: String,
}

/// An EndpointSlice: where a part of a Service's traffic goes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct EndpointSliceView {
    #[serde(deserialize_with = "or_default")]
    pub metadata: ObjectMeta,
    #[serde(deserialize_with = "or_default")]
    pub endpoints: Vec<SliceEndpoint>,
    /// The ports that all of them have.
    #[serde(deserialize_with = "or_default")]
    pub ports: Vec<SlicePort>,
}

/// A port of the endpoints in a slice.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct SlicePort {
    /// The name of the Service's port; may be empty.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// The number at the endpoints. The API server does not check its range.
    pub port: Option<i32>,
    /// `TCP` when absent.
    pub protocol: Option<String>,
}

impl EndpointSliceView {
    /// The port of its endpoints for the TCP port of the Service with this name.
    pub fn port(&self, name: &str) -> Option<u16> {
        let port =
            self.ports.iter().find(|it| it.name == name && it.protocol.as_deref().is_none_or(|it| it == "TCP"))?;
        u16::try_from(port.port?).ok().filter(|port| *port > 0)
    }

    /// Whether it belongs to a Service of its namespace.
    pub fn is_of(&self, service: &str) -> bool {
        self.service() == Some(service)
    }

    /// The name of its Service.
    pub fn service(&self) -> Option<&str> {
        self.metadata.labels.get("kubernetes.io/service-name").map(String::as_str)
    }
}

/// An endpoint of a Service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SliceEndpoint {
    /// Its Node, for `internalTrafficPolicy`; may be empty.
    #[serde(deserialize_with = "or_default")]
    pub node_name: String,
    /// Its addresses, of one family.
    #[serde(deserialize_with = "or_default")]
    pub addresses: Vec<String>,
    /// Whether it takes traffic.
    #[serde(deserialize_with = "or_default")]
    pub conditions: EndpointConditions,
    /// The object that has the address, usually a Pod.
    pub target_ref: Option<TargetObject>,
    /// Which callers should use it.
    #[serde(deserialize_with = "or_default")]
    pub hints: EndpointHints,
}

/// Which callers should use an endpoint.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct EndpointHints {
    /// The topology zones whose clients should use the endpoint.
    #[serde(deserialize_with = "or_default")]
    pub for_zones: Vec<HintTarget>,
    /// Those on these nodes.
    #[serde(deserialize_with = "or_default")]
    pub for_nodes: Vec<HintTarget>,
}

/// A topology zone or a node.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct HintTarget {
    pub name: String,
}

impl SliceEndpoint {
    /// The Pod that it is an address of.
    pub fn pod(&self) -> Option<&TargetObject> {
        self.target_ref.as_ref().filter(|target| target.kind == "Pod")
    }
}

/// Whether an endpoint takes traffic.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct EndpointConditions {
    /// Whether it gets calls. Absent means true.
    pub ready: Option<bool>,
    /// Whether its Pod is ready, even if it terminates. Absent means true.
    pub serving: Option<bool>,
    /// Whether its Pod is being deleted. Absent means false.
    pub terminating: Option<bool>,
}

/// The object behind an endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct TargetObject {
    #[serde(deserialize_with = "or_default")]
    pub kind: String,
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// Its namespace; that of the slice when empty.
    #[serde(deserialize_with = "or_default")]
    pub namespace: String,
    /// Its unique identifier.
    #[serde(deserialize_with = "or_default")]
    pub uid: String,
}
