//! Resolves host names: the only input of the actors that is not in the store.

use std::fmt;
use std::net::IpAddr;

use futures::future::{BoxFuture, FutureExt};
use limits::Lookups;

static LOOKUPS: Lookups = Lookups::at_most(128);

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
