//! Resolves host names: the only input of the actors that is not in the store.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use limits::{Lookups, SharesByKey};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

static LOOKUPS: Lookups = Lookups::at_most(128);

/// Who has named a host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum NameOrigin {
    /// This zone, as one of its addresses.
    Zone(Arc<str>),
    /// A proxy with the token of this id, or else a user.
    Dataplane(Option<Arc<str>>),
}

/// How many lookups may run at a time, in all meshes together.
#[derive(Debug)]
pub(crate) struct LookupShares {
    all_dataplanes: Arc<Semaphore>,
    tokens: SharesByKey<Option<Arc<str>>, 16>,
    zones: SharesByKey<Arc<str>, 4>,
}

impl Default for LookupShares {
    fn default() -> Self {
        Self {
            all_dataplanes: Arc::new(Semaphore::new(64)),
            tokens: SharesByKey::default(),
            zones: SharesByKey::default(),
        }
    }
}

impl LookupShares {
    /// Waits until a name may be looked up. The lookup keeps the result.
    pub(crate) async fn acquire(&self, origin: &NameOrigin) -> Result<Vec<OwnedSemaphorePermit>, AcquireError> {
        Ok(match origin {
            NameOrigin::Zone(zone) => vec![self.zones.of(zone).acquire_owned().await?],
            NameOrigin::Dataplane(token) => {
                let own = self.tokens.of(token).acquire_owned().await?;
                vec![own, Arc::clone(&self.all_dataplanes).acquire_owned().await?]
            }
        })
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
