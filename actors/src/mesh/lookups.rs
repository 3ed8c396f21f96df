//! Looks up host names in the background. A zone or proxy that supplies a host name may also control the name server, and can
//! make lookups slow. Each name is therefore looked up separately, and queues only behind names of the same origin.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::addresses::{Found, HostName};
use crate::context::SharedContext;

/// Maximum number of lookup results that are queued for the mesh actor.
pub(super) const FOUND_LEN_MAX: usize = 256;

/// The lookups of one mesh that have no result yet. They are aborted when this value is dropped.
pub(super) struct PendingLookups {
    shared: Arc<SharedContext>,
    pending: BTreeMap<HostName, AbortOnDropHandle<()>>,
    found: mpsc::Sender<Found>,
}

impl PendingLookups {
    /// Also returns the receiver for the lookup results. The caller must pass each received result to [`Self::finish`].
    pub(super) fn new(shared: &Arc<SharedContext>) -> (Self, mpsc::Receiver<Found>) {
        let (found, results) = mpsc::channel(FOUND_LEN_MAX);
        (Self { shared: Arc::clone(shared), pending: BTreeMap::new(), found }, results)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// Starts a lookup for each name, unless a lookup of that name is already pending.
    pub(super) fn start<'a>(&mut self, hosts: impl IntoIterator<Item = &'a HostName>) {
        for host in hosts {
            self.pending.entry(host.clone()).or_insert_with(|| {
                let lookup = look_up(Arc::clone(&self.shared), host.clone(), self.found.clone());
                AbortOnDropHandle::new(self.shared.runtime.spawn(lookup))
            });
        }
    }

    /// Aborts the lookups of all names that are not `wanted`.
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
    // A call to the resolver cannot be cancelled. A separate task therefore holds the permit until the resolver returns, even
    // if this lookup is aborted.
    let lookup = tokio::spawn(async move {
        let _permit = permit;
        lookup.await
    });
    let mut addresses = lookup.await.unwrap_or_default();
    addresses.sort_by_cached_key(IpAddr::to_string);
    // Sending fails only if the actor has ended, and then nobody needs the result.
    drop(results.send((host, addresses)).await);
}
