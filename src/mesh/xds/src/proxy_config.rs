//! The encoded configuration of one proxy.

mod body;
pub(crate) mod digest;
mod grants;
mod layers;
mod memory;
mod values;

use std::borrow::Cow;
use std::fmt;
use std::hash::Hasher;
use std::sync::Arc;

use model::Fault;

pub(crate) use body::Segment;
pub use body::{Body, BodySink};
pub(crate) use grants::ChainGrants;
pub use layers::{Layer, TypeConfig};
pub(crate) use values::{PLACEHOLDER_PREFIX, Placeholder};
pub use values::{ProxyValues, ProxyVariable};

use crate::{names, wire_format};

/// The served resource types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    /// `envoy.config.cluster.v3.Cluster`.
    Cluster,
    /// `envoy.config.endpoint.v3.ClusterLoadAssignment`.
    Endpoint,
    /// `envoy.config.listener.v3.Listener`.
    Listener,
    /// `envoy.config.route.v3.RouteConfiguration`.
    Route,
    /// `envoy.extensions.transport_sockets.tls.v3.Secret`.
    Secret,
    /// `envoy.config.core.v3.TypedExtensionConfig`: a filter that changes without its listener (ECDS).
    ExtensionConfig,
    /// `envoy.service.runtime.v3.Runtime`: the keys of allowed callers (RTDS).
    Runtime,
}

impl ResourceType {
    /// All of them, in order.
    pub const ALL: [Self; 7] = [
        Self::Cluster,
        Self::Endpoint,
        Self::Listener,
        Self::Route,
        Self::Secret,
        Self::ExtensionConfig,
        Self::Runtime,
    ];

    pub const fn type_url(self) -> &'static str {
        match self {
            Self::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Self::Endpoint => "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
            Self::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
            Self::Route => "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
            Self::Secret => "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
            Self::ExtensionConfig => "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig",
            Self::Runtime => "type.googleapis.com/envoy.service.runtime.v3.Runtime",
        }
    }

    /// Whether these are listeners, their routes or their filters. They refer to clusters, and may have placeholders.
    pub const fn is_part_of_listeners(self) -> bool {
        matches!(self, Self::Listener | Self::Route | Self::ExtensionConfig)
    }

    /// The type with this URL.
    pub fn from_type_url(url: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|ty| ty.type_url() == url)
    }
}

/// The xDS version of a resource: a hash of its content, equal in every process. It is short and public, so it never decides
/// alone that resources of different proxies are equal.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentHash(pub u64);

impl ContentHash {
    /// The hash of these bytes.
    pub fn from_content(bytes: &[u8]) -> Self {
        let mut hasher = digest::InputsHasher::default();
        hasher.write(bytes);
        Self(hasher.finish())
    }

    /// The version of a listener with this content and address. It includes a hash of the address, so that versions
    /// alone show which listener takes over the address of another one.
    pub fn for_listener(body: &[u8], address: &[u8]) -> Self {
        Self(Self::from_content(address).0 << ADDRESS_SHIFT | Self::from_content(body).0 & ((1 << ADDRESS_SHIFT) - 1))
    }

    /// The version of a resource in its canonical encoding.
    pub(crate) fn for_resource(ty: ResourceType, body: &[u8]) -> Self {
        match ty {
            ResourceType::Listener => Self::for_listener(body, wire_format::listener_address(body)),
            _ => Self::from_content(body),
        }
    }

    /// Includes the hash of further content. The hash of the address of a listener stays.
    pub(crate) fn with_content(self, content: Self) -> Self {
        Self(self.0 ^ (content.0 & ((1 << ADDRESS_SHIFT) - 1)))
    }

    /// The hash of the address in the version of a listener.
    pub(crate) fn address_mark(self) -> AddressMark {
        AddressMark(self.0 >> ADDRESS_SHIFT)
    }

    /// Combines two hashes.
    #[must_use]
    pub fn mix(self, other: Self) -> Self {
        let mut both = [0; 16];
        both[..8].copy_from_slice(&self.0.to_le_bytes());
        both[8..].copy_from_slice(&other.0.to_le_bytes());
        Self::from_content(&both)
    }
}

/// The position of the address hash in the version of a listener. It has 24 of the 64 bits. If two addresses have the
/// same hash by chance, a listener is removed and added again without need when one of them moves.
const ADDRESS_SHIFT: u32 = 40;

/// The hash of an address in the version of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AddressMark(u64);

impl ContentHash {
    /// The same as its text, without an allocation: each resource of each response has one.
    pub fn hex_digits(self) -> [u8; 16] {
        std::array::from_fn(|at| b"0123456789abcdef"[(self.0 >> (60 - 4 * at)) as usize & 0xf])
    }
}

impl fmt::Display for ContentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for ContentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// An encoded Envoy resource, shared by all proxies that use it.
#[derive(Clone, PartialEq, Eq)]
pub struct EncodedResource {
    pub ty: ResourceType,
    pub name: Arc<str>,
    /// The hash of `body`; of a listener see [`ContentHash::for_listener`].
    pub hash: ContentHash,
    /// Canonical protobuf bytes of the message (the `value` of its `Any`).
    pub body: Body,
}

/// Does not print the body, because it may contain a private key.
impl fmt::Debug for EncodedResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {} {} ({} bytes)", self.ty, self.name, self.hash, self.body.bytes().len())
    }
}

/// A shared resource with a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionedResource {
    /// The shared resource.
    pub resource: Arc<EncodedResource>,
    /// In a [`Layer`], the hash of the content with its placeholders. In a response, the version that the proxy gets.
    pub version: ContentHash,
}

impl VersionedResource {
    pub(crate) fn new(resource: Arc<EncodedResource>) -> Self {
        Self { version: resource.hash, resource }
    }

    fn for_proxy<'a>(&'a self, values: &'a ProxyValues) -> ProxyResource<'a> {
        let version = self.version.with_content(values.hash(self.resource.body.variables()));
        ProxyResource { resource: &self.resource, version, values }
    }
}

/// A resource as one proxy gets it.
#[derive(Clone, Copy)]
pub struct ProxyResource<'a> {
    /// The shared resource.
    pub resource: &'a Arc<EncodedResource>,
    /// The xDS version: a hash of the shared content, and of the values for its placeholders.
    pub version: ContentHash,
    values: &'a ProxyValues,
}

impl<'a> ProxyResource<'a> {
    /// The encoded message, with the values of the proxy.
    pub fn bytes(self) -> Cow<'a, [u8]> {
        let body = &self.resource.body;
        if body.variables().is_empty() {
            return body.bytes();
        }
        let mut bytes = Vec::with_capacity(body.len(self.values));
        body.write(self.values, &mut bytes);
        Cow::Owned(bytes)
    }

    /// The resource and its version for a response.
    pub fn versioned(self) -> VersionedResource {
        VersionedResource { resource: Arc::clone(self.resource), version: self.version }
    }

    /// A listener with the same name and address that closes each connection.
    fn closed_listener(self) -> Arc<EncodedResource> {
        let body = wire_format::without_filters(&self.bytes());
        let ty = self.resource.ty;
        let name = Arc::clone(&self.resource.name);
        Arc::new(EncodedResource { ty, name, hash: ContentHash::for_resource(ty, &body), body: body.into() })
    }
}

impl PartialEq for ProxyResource<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.version == other.version && self.resource == other.resource
    }
}

impl fmt::Debug for ProxyResource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}, version {}", self.resource, self.version)
    }
}

/// The configuration of one proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProxyConfig {
    /// By type, in the order of [`ResourceType::ALL`].
    types: [TypeConfig; ResourceType::ALL.len()],
    /// What the runtime keys stand for; `None` for whole listeners.
    pub(crate) grants: Option<Arc<[Arc<ChainGrants>]>>,
    /// The names of the clusters of authorization services.
    pub(crate) authorizers: Vec<String>,
    /// Whether a MeshProxyPatch selects the proxy. Validation cannot tell whether Envoy accepts the result.
    pub(crate) is_patched: bool,
    /// Whether `kuma-dp` gives Envoy a service only at its first use.
    pub(crate) withholds_services: bool,
    /// What could not be applied. The rest is in force.
    pub unapplied: Vec<Fault>,
}

impl ProxyConfig {
    pub fn new(types: impl IntoIterator<Item = (ResourceType, TypeConfig)>, unapplied: Vec<Fault>) -> Self {
        let mut config = Self { unapplied, ..Self::default() };
        for (ty, resources) in types {
            config.types[ty as usize] = resources;
        }
        config
    }

    /// The resources of a type.
    pub fn resources(&self, ty: ResourceType) -> &TypeConfig {
        &self.types[ty as usize]
    }

    /// Generated configurations of the same class share the listeners, clusters and endpoints of their outbounds, which are in
    /// the first layers. It is valid as long as the configuration exists.
    pub fn outbound_class(&self) -> [usize; 3] {
        [ResourceType::Listener, ResourceType::Cluster, ResourceType::Endpoint]
            .map(|ty| self.resources(ty).first_layer_address())
    }

    pub(crate) fn grants(&self) -> &[Arc<ChainGrants>] {
        self.grants.as_deref().unwrap_or_default()
    }

    /// The same with other resources of one type.
    pub(crate) fn with(&self, ty: ResourceType, resources: TypeConfig) -> Self {
        let mut config = self.clone();
        config.types[ty as usize] = resources;
        config
    }

    /// Whether both configurations have equal content and share all lists of resources.
    pub(crate) fn shares_all(&self, other: &Self) -> bool {
        self.types.iter().zip(&other.types).all(|(a, b)| a.is_same(b))
            && self.grants == other.grants
            && self.authorizers == other.authorizers
            && self.is_patched == other.is_patched
            && self.withholds_services == other.withholds_services
            && self.unapplied == other.unapplied
    }

    pub fn get(&self, ty: ResourceType, name: &str) -> Option<ProxyResource<'_>> {
        self.resources(ty).get(name)
    }

    /// The same, but the listeners for which permissions decide close each connection. They keep their ports, so that no other
    /// program takes these.
    #[must_use]
    pub fn closed_to_callers(&self) -> Self {
        let listeners = self.resources(ResourceType::Listener);
        let close = |open: ProxyResource<'_>| {
            let is_closed = names::has_permissions(&open.resource.name);
            VersionedResource::new(if is_closed { open.closed_listener() } else { Arc::clone(open.resource) })
        };
        let closed: TypeConfig = listeners.iter().map(close).collect();
        self.with(ResourceType::Listener, closed.with_values(listeners.values()))
    }

    /// All resources, ordered by type and name.
    pub fn iter(&self) -> impl Iterator<Item = ProxyResource<'_>> {
        self.types.iter().flat_map(TypeConfig::iter)
    }
}
