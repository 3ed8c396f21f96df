//! Reads what a listener of a service is apart from its names, and gives resources other names.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;

use bytes::Bytes;
use envoy_types::pb::envoy::config::core::v3::TypedExtensionConfig;
use envoy_types::pb::envoy::config::listener::v3::Listener;
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::RouteSpecifier;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{HttpConnectionManager, Rds};
use envoy_types::pb::envoy::service::discovery::v3::Resource;
use model::Kri;
use model::envoy::on_demand::is_service_in_mesh;
use prost::Message;

use crate::messages::{pack, read_address, read_content, unpack};

/// A listener without the filters and routes that Envoy gets separately.
#[derive(Clone, Debug)]
pub(super) struct Shell {
    /// The identifier of its service, without a port.
    pub(super) service: Kri,
    pub(super) address: SocketAddr,
    /// Whether the address is a cluster IP. That of a Pod may soon belong to another workload.
    pub(super) is_at_cluster_ip: bool,
    /// A hash of all that does not follow from its name; `None` if Envoy may run another version.
    pub(super) shape: Option<u64>,
}

impl Shell {
    /// `None` unless it is the listener of a service.
    pub(super) fn read(name: &str, resource: &[u8]) -> Option<Self> {
        let service = Kri::parse(name).filter(|_| is_service_in_mesh(name))?.with_section("");
        let mut listener = read_content::<Listener>(resource)?;
        let address = read_address(&listener)?;
        let is_unbound = listener.bind_to_port.is_some_and(|binds| !binds.value);
        let is_at_cluster_ip = is_unbound && !service.namespace.is_empty() && !may_be_headless(&service.name);
        for chain in &mut listener.filter_chains {
            chain.metadata = None;
            for filter in &mut chain.filters {
                if let Some(ConfigType::ConfigDiscovery(source)) = &mut filter.config_type {
                    source.default_config = None;
                    filter.name = filter.name.strip_prefix(name)?.to_owned();
                }
            }
        }
        let mut hasher = DefaultHasher::new();
        let nameless = Listener { name: String::new(), stat_prefix: String::new(), metadata: None, ..listener };
        nameless.encode_to_vec().hash(&mut hasher);
        Some(Self { service, address, is_at_cluster_ip, shape: Some(hasher.finish()) })
    }

    /// Whether Envoy can run this listener with the filters and routes of the other one.
    pub(super) fn can_replace(&self, other: &Self) -> bool {
        self.shape.is_some() && self.shape == other.shape && self.service == other.service
    }
}

/// Whether a name ends like that of the MeshService for a Pod of a headless Service: with a hash in Kuma's ten digits.
fn may_be_headless(name: &str) -> bool {
    let hash = name.rsplit_once('-').map_or("", |(_, hash)| hash);
    hash.len() > 4 && hash.bytes().all(|digit| b"456789bcdf".contains(&digit))
}

/// The listener that a filter or routes belong to, and the rest of their name.
pub(super) fn split_part(name: &str) -> (&str, &str) {
    name.split_at(name.find('/').unwrap_or(name.len()))
}

/// A listener, a filter or routes under another name. A filter then refers to the routes of the listener in that name.
///
/// The new values are appended, which replaces the old ones and keeps the fields that only a newer control plane knows.
pub(super) fn rename(encoded: &Bytes, name: &str) -> Bytes {
    /// The field that all these types have.
    const NAME_TAG: u32 = 1;
    let Ok(mut resource) = Resource::decode(&**encoded) else { return encoded.clone() };
    let Some(content) = resource.resource.as_mut().filter(|_| resource.name != name) else { return encoded.clone() };
    if let Some(mut filter) = unpack::<TypedExtensionConfig>(content)
        && let Some(config) = &mut filter.typed_config
        && let Some(RouteSpecifier::Rds(rds)) =
            unpack::<HttpConnectionManager>(config).and_then(|it| it.route_specifier)
    {
        let route_config_name = [split_part(name).0, split_part(&rds.route_config_name).1].concat();
        let route_specifier = Some(RouteSpecifier::Rds(Rds { route_config_name, ..rds }));
        config.value.extend(HttpConnectionManager { route_specifier, ..Default::default() }.encode_to_vec());
        *content = pack(&filter);
    }
    prost::encoding::string::encode(NAME_TAG, &name.to_owned(), &mut content.value);
    Resource { name: name.to_owned(), ..resource }.encode_to_vec().into()
}
