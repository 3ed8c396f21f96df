//! What is said between Envoy and a control plane, free of protobuf.

use std::collections::BTreeMap;
use std::sync::Arc;

/// The types that Envoy asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Type {
    /// Clusters: all of them.
    Cluster,
    /// Endpoints of clusters, by the cluster's name.
    Endpoint,
    /// Listeners: all of them.
    Listener,
    /// Secrets, by name.
    Secret,
    /// Filters of listeners, by name.
    Filter,
    /// Routes of listeners, by name.
    Route,
    /// A runtime layer, by name.
    Runtime,
}

impl Type {
    /// All of them, in order.
    pub const ALL: [Self; 7] =
        [Self::Cluster, Self::Endpoint, Self::Listener, Self::Secret, Self::Filter, Self::Route, Self::Runtime];
}

/// Why Envoy refuses a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalReason {
    /// It cannot be used; the others of its response are.
    Unusable,
    /// It breaks a rule of its message: its response changes nothing, and the refusal does not name it.
    Malformed,
}

/// What matters of a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// A cluster that gets its endpoints over xDS.
    pub needs_endpoints: bool,
    /// A cluster that warms until [`crate::Envoy::finish_slow_clusters`].
    pub is_slow: bool,
    /// Secrets that a cluster or a listener names.
    pub secrets: Vec<Arc<str>>,
    /// Filters and routes that a listener names.
    pub parts: Vec<(Type, Arc<str>)>,
    /// The address of a listener.
    pub address: Option<u64>,
    /// Clusters to which a listener, a filter or routes lead.
    pub clusters: Vec<Arc<str>>,
    /// Why it is refused, if it is.
    pub fault: Option<RefusalReason>,
    /// What Envoy says when it refuses it.
    pub complaint: String,
}

/// A resource in a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct XdsResource {
    /// Its name.
    pub name: Arc<str>,
    /// Its version. For clusters and listeners equal versions have equal content.
    pub version: u64,
    /// What matters of it.
    pub content: Arc<Content>,
}

/// `DeltaDiscoveryResponse`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// Type of all that is in it.
    pub ty: Type,
    /// Its number.
    pub nonce: String,
    /// New and changed resources.
    pub resources: Vec<XdsResource>,
    /// Names of resources that are gone.
    pub removed: Vec<Arc<str>>,
}

/// `DeltaDiscoveryRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The type that is spoken of.
    pub ty: Type,
    /// Names that are wanted from now on.
    pub subscribe: Vec<Arc<str>>,
    /// Names that are not wanted any more.
    pub unsubscribe: Vec<Arc<str>>,
    /// What it has, in the first request of a type on a stream.
    pub initial_versions: BTreeMap<Arc<str>, u64>,
    /// The response that it answers.
    pub nonce: Option<String>,
    /// Why it refuses that response.
    pub error: Option<String>,
}
