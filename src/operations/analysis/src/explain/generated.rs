//! A proxy and the Envoy configuration that is generated for it.

use std::collections::BTreeSet;
use std::sync::Arc;

use api_types::{Caveat, CaveatReason, ExplainedProxy};
use model::kri::display_name;
use model::registry::MESH_PROXY_PATCH;
use model::{Key, Kind, Kri};
use policy::{Rules, Shadow};
use xds::bootstrap::{Feature, ProxyMetadata};
use xds::envoy::core::socket_address::PortSpecifier;
use xds::envoy::core::{Address, address};
use xds::envoy::listener::Listener;
use xds::envoy::route::Route;
use xds::names::port_of_cluster;
use xds::view::DataplaneEntry;
use xds::{MeshView, ProxyCache, ProxyConfig, ProxyInputs, ResourceType, WorkloadIdentity, inspect};

use super::names::ExplainError;
use crate::envoy_config::{ResourceMessage, TerminalFilter, Unreadable, read_resource};
use crate::permissions::identity_of;
use crate::policy_field::namespaced_name;

/// What a zone knows about a mesh and its running proxies.
#[derive(Clone, Copy)]
pub struct MeshFacts<'a> {
    /// The view that proxies are served from.
    pub view: &'a MeshView,
    /// The node metadata with which the proxy of a Dataplane last connected.
    pub metadata: &'a dyn Fn(&Key) -> Arc<ProxyMetadata>,
    /// Whether that proxy is offline, and what is not in effect on it.
    pub caveats: &'a dyn Fn(&Key) -> Vec<Caveat>,
}

impl<'a> MeshFacts<'a> {
    /// The view with the policies that a proxy runs, which differ during a rollout.
    pub(super) fn view_for(&self, proxy: &str) -> &'a MeshView {
        self.view.staged_for(proxy).map_or(self.view, |staged| &staged.view)
    }

    pub(crate) fn rules(&self, entry: &DataplaneEntry, kind: Kind) -> Rules {
        let all = self.view_for(entry.name()).policies().rules_for(kind);
        all.map_or_else(|| Rules::none(kind), |all| all.rules(&entry.subject, Shadow::Excluded))
    }

    /// Why a proxy may not do what its policies say.
    pub(super) fn caveats_of(&self, entry: &DataplaneEntry) -> Vec<Caveat> {
        let mut caveats = (self.caveats)(&entry.resource.key);
        let name = entry.name();
        if let Some(staged) = self.view.staged() {
            let version = if staged.members.contains(name) { "runs" } else { "does not yet run" };
            let message = format!("{name} {version} the policies of rollout {}", display_name(&staged.rollout));
            caveats.push(Caveat { reason: CaveatReason::Rollout, message });
        }
        for patch in self.rules(entry, MESH_PROXY_PATCH).policies.iter() {
            let patch = namespaced_name(&patch.kri);
            let message = format!("MeshProxyPatch {patch} selects {name}; filters that it changes are not evaluated");
            caveats.push(Caveat { reason: CaveatReason::Patched, message });
        }
        if self.view.gets_certificate(entry) && WorkloadIdentity::named(self.view, entry).is_none() {
            let message = format!("the MeshIdentity of {name} is not ready, so it may have no or a former certificate");
            caveats.push(Caveat { reason: CaveatReason::Fault, message });
        }
        caveats
    }
}

/// A proxy with its configuration.
pub(super) struct Configured<'a> {
    pub(super) facts: MeshFacts<'a>,
    pub(super) entry: &'a DataplaneEntry,
    metadata: Arc<ProxyMetadata>,
    config: Arc<ProxyConfig>,
    /// The configuration without its MeshProxyPatches, if it has any.
    unpatched: Option<Arc<ProxyConfig>>,
}

impl<'a> Configured<'a> {
    pub(super) fn new(facts: MeshFacts<'a>, name: &str) -> Result<Self, ExplainError> {
        let invalid = || ExplainError::Invalid(format!("the Dataplane {name:?} is not in effect: see kumactl check"));
        let entry = facts.view.dataplane(name).ok_or_else(invalid)?;
        let metadata = (facts.metadata)(&entry.resource.key);
        let generate = |view: &MeshView| {
            if view.gets_certificate(entry) {
                return inspect::config(view, name, &metadata, Shadow::Excluded);
            }
            xds::generate(view, &ProxyInputs::new(name, Arc::clone(&metadata)), &mut ProxyCache::default())
        };
        let patches = facts.rules(entry, MESH_PROXY_PATCH).policies;
        let patches: BTreeSet<_> = patches.iter().map(|patch| patch.resource.key.clone()).collect();
        let unpatched = (!patches.is_empty()).then(|| generate(&facts.view_for(name).without(&patches))).flatten();
        Ok(Self { facts, entry, config: generate(facts.view_for(name)).ok_or_else(invalid)?, unpatched, metadata })
    }

    pub(super) fn view(&self) -> &'a MeshView {
        self.facts.view_for(self.entry.name())
    }

    pub(super) fn summary(&self) -> ExplainedProxy {
        ExplainedProxy {
            name: self.entry.name().to_string(),
            kri: Kri::from_resource(&self.entry.resource).to_string(),
            zone: self.facts.view.settings().zone.to_string(),
            spiffe_id: identity_of(self.facts.view, self.entry),
        }
    }

    pub(super) fn rules(&self, kind: Kind) -> Rules {
        self.facts.rules(self.entry, kind)
    }

    pub(super) fn has_listener(&self, name: &str) -> bool {
        self.config.get(ResourceType::Listener, name).is_some()
    }

    /// The name of the listener with one of these addresses, unless it is an outbound.
    pub(super) fn listener_at(&self, addresses: &[&str]) -> Option<&str> {
        let mut all =
            self.config.resources(ResourceType::Listener).iter().filter(|it| Kri::parse(&it.resource.name).is_none());
        let has_address = |listener: Listener| addresses.contains(&&*format_address(listener.address.as_ref()));
        let found = all.find(|it| inspect::decode_resource(*it).is_some_and(has_address));
        found.map(|it| &*it.resource.name)
    }

    /// The name of a cluster for this port, if the proxy is a gateway with a route to it.
    pub(super) fn find_gateway_cluster(&self, port: &Kri) -> Option<&str> {
        let port = self.entry.gateway.as_ref().map(|_| port.to_string())?;
        let mut names = self.config.resources(ResourceType::Cluster).iter().map(|it| &*it.resource.name);
        names.find(|name| port_of_cluster(name) == port)
    }

    pub(super) fn is_transparent(&self) -> bool {
        self.has_listener(&xds::names::passthrough_outbound(4))
    }

    /// Whether it listens on the virtual addresses of the services in its scope.
    pub(super) fn uses_scope(&self) -> bool {
        self.is_transparent() || self.metadata.has(Feature::BindOutbounds)
    }

    pub(super) fn resource<T: ResourceMessage>(&self, name: &str) -> Result<Fragment<T>, ExplainError> {
        let read = |config: &ProxyConfig| {
            read_resource(config, name).map_err(|Unreadable| {
                ExplainError::Invalid(format!("the configuration of {name} is too large to be explained"))
            })
        };
        Ok(Fragment { actual: read(&self.config)?, unpatched: self.unpatched.as_deref().map(read).transpose()? })
    }
}

/// A part of the configuration of a proxy. It may contain secrets, so only single fields are shown.
#[derive(Clone)]
pub(super) struct Fragment<T> {
    /// `None` if the proxy does not get this part.
    pub(super) actual: Option<T>,
    /// The same without MeshProxyPatches, if the proxy has any.
    unpatched: Option<Option<T>>,
}

impl<T> Fragment<T> {
    /// Finds a smaller part, both with and without MeshProxyPatches.
    pub(super) fn narrow<U>(&self, find: impl Fn(&T) -> Option<U>) -> Fragment<U> {
        let narrow = |whole: &Option<T>| whole.as_ref().and_then(&find);
        Fragment { actual: narrow(&self.actual), unpatched: self.unpatched.as_ref().map(narrow) }
    }

    /// Whether the proxy would get this part without its MeshProxyPatches; `None` if it has none.
    pub(super) fn exists_unpatched(&self) -> Option<bool> {
        self.unpatched.as_ref().map(Option::is_some)
    }

    /// Whether a value is another one without MeshProxyPatches. A missing part reads as an empty one.
    pub(super) fn is_patched<V: PartialEq>(&self, read: impl Fn(&T) -> V) -> bool
    where
        T: Default,
    {
        let read = |part: &Option<T>| part.as_ref().map_or_else(|| read(&T::default()), &read);
        self.unpatched.as_ref().is_some_and(|unpatched| read(unpatched) != read(&self.actual))
    }
}

impl Fragment<TerminalFilter> {
    pub(super) fn is_http(&self) -> bool {
        self.actual.as_ref().is_some_and(TerminalFilter::is_http)
    }

    pub(super) fn routes(&self) -> &[Route] {
        self.actual.as_ref().map_or(&[], TerminalFilter::routes)
    }

    pub(super) fn tcp_clusters(&self) -> Vec<(&str, f64)> {
        self.actual.as_ref().map(TerminalFilter::tcp_clusters).unwrap_or_default()
    }

    /// One of the [`Self::routes`], with the route of the same name and match without MeshProxyPatches.
    pub(super) fn find_route(&self, route: &Route) -> Fragment<Route> {
        self.narrow(|filter| {
            filter.routes().iter().find(|it| it.r#match == route.r#match && it.name == route.name).cloned()
        })
    }
}

/// `host:port`, with brackets around an IPv6 address.
pub fn host_port(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The address of a listener or an endpoint.
pub(super) fn format_address(address: Option<&Address>) -> String {
    match address.and_then(|it| it.address.as_ref()) {
        Some(address::Address::SocketAddress(socket)) => match &socket.port_specifier {
            Some(PortSpecifier::PortValue(port)) => host_port(&socket.address, port),
            Some(PortSpecifier::NamedPort(name)) => host_port(&socket.address, name),
            None => socket.address.clone(),
        },
        Some(address::Address::Pipe(pipe)) => pipe.path.clone(),
        Some(address::Address::EnvoyInternalAddress(_)) | None => String::new(),
    }
}
