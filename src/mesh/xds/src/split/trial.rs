//! Makes Envoy check a listener together with its HTTP connection managers.
//!
//! Envoy accepts a listener before it has seen its filters. A new filter chain whose connection manager is then rejected has no
//! last good one, and would replace a working chain by the fallback. In a trial, the real connection managers take the place of
//! the fallbacks. So Envoy rejects the trial as a whole, and keeps the listener that it has.

use std::sync::Arc;

use prost::Message;

use crate::encode::canonical;
use crate::envoy::core::TypedExtensionConfig;
use crate::envoy::listener::Listener;
use crate::envoy::listener::filter::ConfigType;
use crate::names::{is_connection_manager, part_of};
use crate::proxy_config::{ContentHash, EncodedResource, ProxyConfig, ProxyResource, ResourceType, VersionedResource};

/// A listener with the connection managers that were split from it.
pub(crate) struct ListenerTrial<'a> {
    listener: ProxyResource<'a>,
    pub(crate) connection_managers: Vec<ProxyResource<'a>>,
}

impl<'a> ListenerTrial<'a> {
    /// `None` if the configuration has no listener with this name.
    pub(crate) fn find(config: &'a ProxyConfig, name: &str) -> Option<Self> {
        let mut filters = config.resources(ResourceType::ExtensionConfig).list_with_prefix(&part_of(name, ""));
        filters.retain(|filter| is_connection_manager(&filter.resource.name));
        Some(Self { listener: config.get(ResourceType::Listener, name)?, connection_managers: filters })
    }

    /// The version of the trial. Without connection managers it is that of the listener.
    pub(crate) fn version(&self) -> ContentHash {
        let versions = self.connection_managers.iter().map(|filter| filter.version);
        self.listener.version.with_content(versions.fold(ContentHash::default(), ContentHash::mix))
    }

    /// The listener to send.
    pub(crate) fn encode(&self) -> Option<VersionedResource> {
        let mut listener = Listener::decode(&*self.listener.bytes()).ok()?;
        for filter in listener.filter_chains.iter_mut().flat_map(|chain| &mut chain.filters) {
            let real = self.connection_managers.iter().find(|it| *it.resource.name == *filter.name);
            if let (Some(real), Some(ConfigType::ConfigDiscovery(source))) = (real, &mut filter.config_type) {
                source.default_config = TypedExtensionConfig::decode(&*real.bytes()).ok()?.typed_config;
            }
        }
        let resource = EncodedResource {
            ty: ResourceType::Listener,
            name: Arc::clone(&self.listener.resource.name),
            hash: self.version(),
            body: canonical(&listener).into(),
        };
        Some(VersionedResource::new(Arc::new(resource)))
    }
}
