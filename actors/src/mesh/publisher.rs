//! Publishes the newest view of a mesh to the connected proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use imbl::{OrdMap, OrdSet};
use model::{Key, Resource, Timestamp, Unapplied, UnappliedReason};
use store::Revision;
use tokio::sync::{Notify, watch};
use xds::session::{Rejection, RevisionRange};
use xds::{ExcludedPolicies, MeshView, Touched};

use super::addresses::name_of;
use crate::admission::{ConnectionSlot, TokenHash};
use crate::propagation::{ConnectedProxy, Propagation, RejectedResource, RevisionQuery, Subscribers, ViewChanges};
use crate::proxy_id::ProxyId;

/// A view with what proxies need to know about it.
#[derive(Debug)]
pub(crate) struct PublishedView {
    pub(crate) view: Arc<MeshView>,
    /// The stored form of the resources in which the view has replaced a host name by an IP address.
    pub(crate) with_host_names: OrdMap<Key, Arc<Resource>>,
    /// The host names whose last lookup has failed.
    pub(crate) failing_names: OrdSet<Arc<str>>,
    /// The same view built from scratch, if views are verified.
    pub(crate) rebuilt: Option<Arc<MeshView>>,
    /// Number of the view in its mesh.
    pub(crate) number: u64,
    /// The newest revision in the view.
    pub(crate) revision: Revision,
    /// The affected proxies.
    pub(crate) touched: Touched,
    /// When the oldest new revision in it was proposed.
    pub(crate) committed_at: Timestamp,
    /// Increases whenever the certificates that proxies need may have changed.
    pub(crate) identity_epoch: u64,
    pub(crate) folded_at: Instant,
    /// The time from commit to ACK, for the kind of the changed resource; `Mesh` when the whole mesh was read again.
    pub(crate) propagation: metrics::Histogram,
    /// Only set in an ingress replica.
    pub(crate) expected: Option<crate::ingress_replica::Expected>,
}

impl PublishedView {
    /// See [`MeshView::list_unapplied_for`].
    pub(crate) fn list_unapplied_for(&self, keys: &[model::Key]) -> Vec<Unapplied> {
        let own = self.with_host_names.values().filter(|resource| keys.contains(&resource.key));
        own.filter_map(|resource| self.check_host_name(resource)).chain(self.view.list_unapplied_for(keys)).collect()
    }

    fn check_host_name(&self, resource: &Resource) -> Option<Unapplied> {
        const WHY: &str = "it is ignored, because the control plane cannot resolve the host name in its address";
        if self.view.resource(&resource.key).is_none() {
            return Some(Unapplied::new(&resource.key, UnappliedReason::UnresolvedHostname, WHY));
        }
        let name = name_of(resource).filter(|name| self.failing_names.contains(*name))?;
        let message = format!("the control plane cannot resolve {name}, and uses its last known addresses");
        Some(Unapplied::new(&resource.key, UnappliedReason::DnsLookupFailed, message))
    }

    /// A resource of the view, as it is stored.
    pub(crate) fn stored<'a>(&'a self, resource: &'a Resource) -> &'a Resource {
        self.with_host_names.get(&resource.key).map_or(resource, Arc::as_ref)
    }
}

/// Receives the newest view that affects one proxy.
pub(crate) type ViewReceiver = watch::Receiver<Option<Arc<PublishedView>>>;

#[derive(Debug)]
pub(crate) struct MeshPublisher {
    mesh: Arc<str>,
    newest: watch::Sender<Option<Arc<PublishedView>>>,
    subscribers: Mutex<Subscribers<watch::Sender<Option<Arc<PublishedView>>>>>,
    /// By the number of their stream. It is locked after `subscribers`.
    standbys: Mutex<BTreeMap<u64, Standby>>,
    pub(crate) left: Notify,
    /// The last view that was checked, and what was not in effect in it.
    checked: Mutex<Option<(Arc<MeshView>, Vec<Unapplied>)>>,
    /// Notified when the propagation of a revision may have changed.
    moved: Arc<Notify>,
    /// Policies that proxies run without, by proxy: one that restarts needs a configuration that works.
    exclusions: Mutex<BTreeMap<Arc<str>, Exclusions>>,
}

#[derive(Debug)]
struct Standby {
    proxy: Arc<str>,
    offers: watch::Sender<Option<Arc<PublishedView>>>,
}

/// The policies that a proxy has rejected. Another proxy that takes its name, with another token, must get them.
#[derive(Debug)]
struct Exclusions {
    token: TokenHash,
    policies: ExcludedPolicies,
}

/// For how many proxies that is remembered.
const EXCLUSIONS_LEN_MAX: usize = 4096;

impl MeshPublisher {
    pub(crate) fn new(mesh: Arc<str>, moved: Arc<Notify>) -> Self {
        Self {
            mesh,
            newest: watch::Sender::new(None),
            subscribers: Mutex::default(),
            standbys: Mutex::default(),
            left: Notify::new(),
            checked: Mutex::default(),
            moved,
            exclusions: Mutex::default(),
        }
    }

    pub(crate) fn newest(&self) -> Option<Arc<PublishedView>> {
        self.newest.borrow().clone()
    }

    /// The newest view, and the last revision at which it is known to be current.
    pub(crate) fn current_view(&self) -> Option<(Arc<MeshView>, Revision)> {
        // In this order, the view is never older than the revision.
        let revision = self.subscribers().folded();
        Some((Arc::clone(&self.newest()?.view), revision))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.subscribers().iter().next().is_none()
    }

    pub(crate) fn len(&self) -> usize {
        self.subscribers().iter().count()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.subscribers().get(name).is_some()
    }

    /// The resources of the mesh that are not in effect.
    pub(crate) fn list_unapplied(&self) -> Vec<Unapplied> {
        let mut checked = self.checked.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(newest) = self.newest() else { return Vec::new() };
        let found = match checked.take() {
            Some((previous, known)) => newest.view.update_unapplied(&previous, known),
            None => newest.view.unapplied(),
        };
        *checked = Some((Arc::clone(&newest.view), found.clone()));
        newest.with_host_names.values().filter_map(|resource| newest.check_host_name(resource)).chain(found).collect()
    }

    /// The connected proxies with these names, or else all, by name.
    pub(crate) fn list_connected(&self, names: Option<&BTreeSet<String>>) -> Vec<ConnectedProxy> {
        let subscribers = self.subscribers();
        let selected: Vec<_> = match names {
            Some(names) => names.iter().filter_map(|name| subscribers.get(name)).collect(),
            None => subscribers.iter().collect(),
        };
        let members = selected.into_iter().map(|(name, subscriber)| ConnectedProxy {
            id: ProxyId { mesh: Arc::clone(&self.mesh), name: Arc::clone(name) },
            answered: subscriber.answered(),
            rejections: Arc::clone(subscriber.rejections()),
            rejected_at: subscriber.rejected_at.clone(),
            unapplied: Arc::clone(subscriber.unapplied()),
        });
        members.collect()
    }

    /// Publishes a view to the affected proxies, and returns how many there are.
    pub(crate) fn publish(&self, published: &Arc<PublishedView>, changes: &ViewChanges) -> usize {
        let count = {
            let mut subscribers = self.subscribers();
            self.newest.send_replace(Some(Arc::clone(published)));
            let offer = |offers: &watch::Sender<_>, wakes| {
                offers.send_if_modified(|offered| {
                    *offered = Some(Arc::clone(published));
                    wakes
                });
            };
            if published.rebuilt.is_some() {
                // The others check that their configuration is unchanged.
                let others = subscribers.iter().filter(|(name, _)| !published.touched.contains(name));
                others.for_each(|(_, subscriber)| offer(&subscriber.offers, true));
            }
            let is_affected = |it: &&Standby| published.rebuilt.is_some() || published.touched.contains(&it.proxy);
            self.standbys().values().filter(is_affected).for_each(|standby| offer(&standby.offers, true));
            subscribers.publish(changes, &published.touched, Instant::now(), offer)
        };
        self.moved.notify_waiters();
        count
    }

    /// Wakes the proxies whose view was not urgent, if they have waited for `delay`.
    pub(crate) fn wake_deferred(&self, delay: Duration) {
        self.subscribers().take_deferred(Instant::now(), delay).for_each(|offers| offers.send_modify(|_| {}));
    }

    /// Records a revision that does not affect the mesh.
    pub(crate) fn pass(&self, revision: Revision) {
        self.subscribers().pass(revision);
        self.moved.notify_waiters();
    }

    /// Records that the mesh was deleted.
    pub(crate) fn deleted(&self) {
        self.moved.notify_waiters();
    }

    /// Records the answered revision of a proxy, and its rejected resources if they changed.
    pub(crate) fn answered(
        &self,
        slot: &ConnectionSlot,
        revision: Option<Revision>,
        rejections: Option<Arc<[RejectedResource]>>,
    ) {
        self.subscribers().answered(&slot.id.name, slot.stream, revision, rejections);
        self.moved.notify_waiters();
    }

    /// Records that these revisions left the configuration of the proxy as it was.
    pub(crate) fn unaltered(&self, slot: &ConnectionSlot, revisions: RevisionRange) {
        self.subscribers().unaltered(&slot.id.name, slot.stream, revisions);
    }

    /// Stored resources whose change may have caused the rejection; `None` when unknown.
    pub(crate) fn changed(&self, slot: &ConnectionSlot, refused: &Rejection) -> Option<Vec<Key>> {
        self.subscribers().changed(&slot.id.name, |revision| refused.covers(revision))
    }

    /// The policies that the proxy ran without when it was last connected with this token.
    pub(crate) fn exclusions(&self, proxy: &str, token: TokenHash) -> ExcludedPolicies {
        let exclusions = self.exclusions.lock().unwrap_or_else(PoisonError::into_inner);
        let own = exclusions.get(proxy).filter(|former| former.token == token);
        own.map(|own| own.policies.on_new_stream()).unwrap_or_default()
    }

    /// Remembers the policies that the proxy runs without.
    pub(crate) fn exclude(&self, slot: &ConnectionSlot, token: TokenHash, excluded: &ExcludedPolicies) {
        // Otherwise the second attempt of a failed reload would succeed, without the policy.
        if slot.is_standby {
            return;
        }
        let proxy = &slot.id.name;
        let mut exclusions = self.exclusions.lock().unwrap_or_else(PoisonError::into_inner);
        if excluded.is_empty() {
            exclusions.remove(proxy);
            return;
        }
        // Each has about a kilobyte. The proxy with most of them is forgotten first.
        const REJECTIONS_MAX: usize = 32_768;
        exclusions.insert(Arc::clone(proxy), Exclusions { token, policies: excluded.on_new_stream() });
        while exclusions.len() > EXCLUSIONS_LEN_MAX
            || exclusions.values().map(|own| own.policies.len()).sum::<usize>() > REJECTIONS_MAX
        {
            let Some((most, _)) = exclusions.iter().max_by_key(|(_, own)| own.policies.len()) else { break };
            let most = Arc::clone(most);
            exclusions.remove(&most);
        }
    }

    /// Records what could not be applied to the proxy.
    pub(crate) fn unapplied(&self, slot: &ConnectionSlot, unapplied: &[Unapplied]) {
        self.subscribers().unapplied(&slot.id.name, slot.stream, unapplied);
    }

    /// Adds the propagation in this mesh to `total`.
    pub(crate) fn propagation(&self, query: RevisionQuery, total: &mut Propagation) {
        self.subscribers().propagation(&self.mesh, query, Instant::now(), total);
    }

    /// Whether no proxy of this mesh must be waited for.
    pub(crate) fn is_settled(&self, query: RevisionQuery) -> bool {
        self.subscribers().is_settled(query)
    }

    fn subscribers(&self) -> MutexGuard<'_, Subscribers<watch::Sender<Option<Arc<PublishedView>>>>> {
        self.subscribers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn join(&self, name: &Arc<str>, stream: u64) -> Option<ViewReceiver> {
        let mut subscribers = self.subscribers();
        let (offers, receiver) = watch::channel(self.newest());
        subscribers.join(Arc::clone(name), stream, offers, Instant::now()).then_some(receiver)
    }

    fn standbys(&self) -> MutexGuard<'_, BTreeMap<u64, Standby>> {
        self.standbys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn join_as_standby(&self, name: &Arc<str>, stream: u64) -> ViewReceiver {
        let mut standbys = self.standbys();
        let (offers, receiver) = watch::channel(self.newest());
        standbys.insert(stream, Standby { proxy: Arc::clone(name), offers });
        receiver
    }

    pub(crate) fn leave(&self, name: &str, stream: u64) {
        self.standbys().remove(&stream);
        self.subscribers().leave(name, stream);
        self.left.notify_waiters();
        self.moved.notify_waiters();
    }
}
