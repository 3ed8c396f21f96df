//! Resolves host names: the only input of the actors that is not in the store.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use server::limits::Lookups;

static LOOKUPS: Lookups = Lookups::at_most(128);

/// Who has named a host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum NameOrigin {
    /// This zone, as one of its addresses.
    Zone(Arc<str>),
    /// A proxy with the token of this id, or else a user.
    Dataplane(Option<Arc<str>>),
}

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
