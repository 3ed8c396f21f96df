//! Looks up host names in the background. Whoever names a host also chooses how slow its name server is. So each name is
//! looked up by itself, and waits only for names of the same origin.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::addresses::{Found, HostName};
use crate::context::SharedContext;

/// At most this many results wait for the actor.
pub(super) const FOUND_LEN_MAX: usize = 256;

/// The lookups of one mesh that have no result yet. They end when this is dropped.
pub(super) struct PendingLookups {
    shared: Arc<SharedContext>,
    pending: BTreeMap<HostName, AbortOnDropHandle<()>>,
    found: mpsc::Sender<Found>,
}

impl PendingLookups {
    /// The results arrive at the receiver, and must be passed to [`Self::finish`].
    pub(super) fn new(shared: &Arc<SharedContext>) -> (Self, mpsc::Receiver<Found>) {
        let (found, results) = mpsc::channel(FOUND_LEN_MAX);
        (Self { shared: Arc::clone(shared), pending: BTreeMap::new(), found }, results)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Looks up those of the names that are not pending.
    pub(super) fn start<'a>(&mut self, hosts: impl IntoIterator<Item = &'a HostName>) {
        for host in hosts {
            self.pending.entry(host.clone()).or_insert_with(|| {
                let lookup = look_up(Arc::clone(&self.shared), host.clone(), self.found.clone());
                AbortOnDropHandle::new(self.shared.runtime.spawn(lookup))
            });
        }
    }

    /// Gives up the lookups of all other names.
    pub(super) fn retain(&mut self, wanted: &BTreeSet<HostName>) {
        self.pending.retain(|host, _| wanted.contains(host));
    }

    pub(super) fn finish(&mut self, found: &[Found]) {
        for (host, _) in found {
            self.pending.remove(host);
        }
    }
}

async fn look_up(shared: Arc<SharedContext>, host: HostName, results: mpsc::Sender<Found>) {
    let permit = shared.dns_lookups.wait(&format!("{:?}", host.origin)).await;
    let lookup = shared.settings.names.look_up(&host.name);
    // The resolver cannot be cancelled. So a lookup keeps its permit even if it is given up.
    let lookup = tokio::spawn(async move {
        let _permit = permit;
        lookup.await
    });
    let mut addresses = lookup.await.unwrap_or_default();
    addresses.sort_by_cached_key(IpAddr::to_string);
    // Without the actor nobody needs it.
    drop(results.send((host, addresses)).await);
}
