//! Resolves host names: the only input of the actors that is not in the store.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::{Resource, registry};
use server::limits::Lookups;

static LOOKUPS: Lookups = Lookups::at_most(128);

/// The source of a host name. DNS lookups are queued by origin.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum NameOrigin {
    /// The zone with this name, in a MeshZoneAddress.
    Zone(Arc<str>),
    /// A Dataplane, registered by the token with this id; `None` if a user has stored it.
    Dataplane(Option<Arc<str>>),
}

/// Resolves host names. Tests replace [`SystemResolver`] with their own implementation.
pub trait DnsResolver: fmt::Debug + Send + Sync {
    /// The addresses of a name; empty when it is not found.
    fn look_up(&self, name: &str) -> BoxFuture<'static, Vec<IpAddr>>;
}

/// The resolver of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemResolver;

impl DnsResolver for SystemResolver {
    fn look_up(&self, name: &str) -> BoxFuture<'static, Vec<IpAddr>> {
        let name = name.to_owned();
        async move { LOOKUPS.resolve(&name).await.unwrap_or_default() }.boxed()
    }
}

/// The host name in the address of a resource; `None` when it is an IP address.
pub fn host_name_of(resource: &Resource) -> Option<&str> {
    let address = match resource.key.kind {
        kind if kind == registry::DATAPLANE => &resource.spec::<Dataplane>()?.networking.as_ref()?.address,
        kind if kind == registry::MESH_ZONE_ADDRESS => &resource.spec::<MeshZoneAddress>()?.address,
        _ => return None,
    };
    (!address.is_empty() && address.parse::<IpAddr>().is_err()).then_some(address)
}
