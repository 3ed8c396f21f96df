//! Resolves host names: the only input of the actors that is not in the store.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use limits::{Lookups, SharesByKey};
use tokio::sync::Semaphore;

static LOOKUPS: Lookups = Lookups::at_most(128);

/// How many lookups may run at a time, in all meshes together.
#[derive(Debug)]
pub(crate) struct LookupShares {
    dataplanes: Arc<Semaphore>,
    zones: SharesByKey<Arc<str>, 4>,
}

impl Default for LookupShares {
    fn default() -> Self {
        Self { dataplanes: Arc::new(Semaphore::new(32)), zones: SharesByKey::default() }
    }
}

impl LookupShares {
    /// The share for the addresses of a zone, or else for those of all Dataplanes.
    pub(crate) fn of(&self, zone: Option<&Arc<str>>) -> Arc<Semaphore> {
        zone.map_or_else(|| Arc::clone(&self.dataplanes), |zone| self.zones.of(zone))
    }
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
