//! Resolves host names. DNS results are the only input of the actors that does not come from the store.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::{Resource, registry};
use server::limits::Lookups;

static LOOKUPS: Lookups = Lookups::at_most(128);

/// The party that supplied a host name. Each origin has its own queue of DNS lookups.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum NameOrigin {
    /// The host name is in a MeshZoneAddress of the zone with this name.
    Zone(Arc<str>),
    /// The host name is in a Dataplane. The value is the id of the token with which the proxy registered the Dataplane, or
    /// `None` if a user has stored the Dataplane.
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

/// The host name in the address of a Dataplane or MeshZoneAddress; `None` if the address is an IP address.
pub fn host_name_of(resource: &Resource) -> Option<&str> {
    let address = match resource.key.kind {
        kind if kind == registry::DATAPLANE => &resource.spec::<Dataplane>()?.networking.as_ref()?.address,
        kind if kind == registry::MESH_ZONE_ADDRESS => &resource.spec::<MeshZoneAddress>()?.address,
        _ => return None,
    };
    (!address.is_empty() && address.parse::<IpAddr>().is_err()).then_some(address)
}
