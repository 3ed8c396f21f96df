//! A view of a mesh in the form in which dataplane actors receive it.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::{Fault, FaultReason, Key, Resource, Timestamp};
use store::Revision;
use tokio::time::Instant;
use xds::generators::admin::AdminCerts;
use xds::{MeshView, Touched};

use crate::dns_resolver::host_name_of;

/// Values that the control plane computes and sends to an ingress replica (the non-voting replica that runs next to a zone
/// ingress).
#[derive(Clone, Debug, Default)]
pub(crate) struct Expected {
    pub(crate) identity: Option<Arc<xds::WorkloadIdentity>>,
    pub(crate) admin: Option<Arc<AdminCerts>>,
    pub(crate) fingerprint: Option<u64>,
}

/// A view of a mesh, with the information that dataplane actors need about it.
#[derive(Debug)]
pub(crate) struct PublishedView {
    pub(crate) view: Arc<MeshView>,
    /// The stored versions of the resources that have a host name as their address. The view itself contains the resolved IP
    /// addresses instead.
    pub(crate) with_host_names: OrdMap<Key, Arc<Resource>>,
    /// The host names whose last lookup has failed.
    pub(crate) failing_names: OrdSet<Arc<str>>,
    /// The same view rebuilt from scratch for comparison; set only if view verification is enabled.
    pub(crate) rebuilt: Option<Arc<MeshView>>,
    /// The sequence number of this view within its mesh.
    pub(crate) number: u64,
    /// The newest revision in the view.
    pub(crate) revision: Revision,
    /// The affected proxies.
    pub(crate) touched: Touched,
    /// The start time for measuring commit-to-ACK latency: the timestamp of the first revision that this view adds. The
    /// leader assigns the timestamp when it proposes the revision.
    pub(crate) committed_at: Timestamp,
    /// Increases whenever the certificates that proxies need may have changed.
    pub(crate) identity_epoch: u64,
    /// When the mesh actor finished the view.
    pub(crate) folded_at: Instant,
    /// The histogram for the time from commit to ACK. The histogram's label is the kind of the changed resource, or `Mesh`
    /// if the whole mesh was reloaded.
    pub(crate) propagation: metrics::Histogram,
    /// The values received from the control plane. Set only in an ingress replica.
    pub(crate) expected: Option<Expected>,
}

impl PublishedView {
    /// See [`MeshView::list_unapplied_for`].
    pub(crate) fn list_unapplied_for(&self, keys: &[model::Key]) -> Vec<Fault> {
        let own = self.with_host_names.values().filter(|resource| keys.contains(&resource.key));
        own.filter_map(|resource| self.check_host_name(resource)).chain(self.view.list_unapplied_for(keys)).collect()
    }

    pub(super) fn check_host_name(&self, resource: &Resource) -> Option<Fault> {
        const WHY: &str = "it is ignored, because the control plane cannot resolve the host name in its address";
        if self.view.resource(&resource.key).is_none() {
            return Some(Fault::new(&resource.key, FaultReason::UnresolvedHostname, WHY));
        }
        let name = host_name_of(resource).filter(|name| self.failing_names.contains(*name))?;
        let message = format!("the control plane cannot resolve {name}, and uses its last known addresses");
        Some(Fault::new(&resource.key, FaultReason::DnsLookupFailed, message))
    }

    /// Returns a resource of the view as it is stored, that is, with its original host name instead of the resolved IP address.
    pub(crate) fn stored<'a>(&'a self, resource: &'a Resource) -> &'a Resource {
        self.with_host_names.get(&resource.key).map_or(resource, Arc::as_ref)
    }
}
