//! Publishes the newest view of a mesh to the connected proxies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::{Fault, Key};
use store::Revision;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use xds::session::{Rejection, RevisionRange};
use xds::{ExcludedPolicies, MeshView};

use super::published_view::PublishedView;
use crate::credentials::TokenHash;
use crate::propagation::{ConnectedProxy, Propagation, RejectedResource, RevisionQuery, Subscribers, ViewChanges};
use crate::proxy_id::ProxyId;

/// Receives the newest view that affects one proxy.
pub(crate) type ViewReceiver = watch::Receiver<Option<Arc<PublishedView>>>;

/// The newest view of one mesh, and the proxies that subscribe to it.
#[derive(Debug)]
pub(crate) struct MeshPublisher {
    mesh: Arc<str>,
    newest: watch::Sender<Option<Arc<PublishedView>>>,
    subscribers: Mutex<Subscribers<watch::Sender<Option<Arc<PublishedView>>>>>,
    /// The standby streams (extra streams that a proxy opens during a reload), by stream ID. If both locks are needed, lock
    /// `subscribers` before `standbys`.
    standbys: Mutex<BTreeMap<u64, Standby>>,
    /// Notified when a stream ends, and its connection slot becomes free.
    pub(crate) slot_freed: Notify,
    /// A cache for [`Self::list_unapplied`]: the last view that was checked, and its result.
    checked: Mutex<Option<(Arc<MeshView>, Vec<Fault>)>>,
    /// Wakes the tasks that wait for proxies to ACK a revision. Notified whenever the ACK state may have changed.
    propagation_changed: Arc<Notify>,
    /// The policies that are excluded from each proxy's configuration because the proxy rejected them. Exclusions outlive
    /// the proxy's stream, because a proxy that restarts needs a working configuration.
    exclusions: Mutex<BTreeMap<Arc<str>, Exclusions>>,
}

#[derive(Debug)]
struct Standby {
    proxy: Arc<str>,
    offers: watch::Sender<Option<Arc<PublishedView>>>,
}

/// The policies that are excluded from a proxy's configuration because the proxy rejected them. The exclusions apply only
/// while the proxy connects with the same token. A different token may belong to another proxy that reuses the name, and that
/// proxy must get all policies.
#[derive(Debug)]
struct Exclusions {
    token: TokenHash,
    policies: ExcludedPolicies,
}

/// Maximum number of proxies whose exclusions are remembered.
const EXCLUSIONS_LEN_MAX: usize = 4096;

impl MeshPublisher {
    pub(crate) fn new(mesh: Arc<str>, propagation_changed: Arc<Notify>) -> Self {
        Self {
            mesh,
            newest: watch::Sender::new(None),
            subscribers: Mutex::default(),
            standbys: Mutex::default(),
            slot_freed: Notify::new(),
            checked: Mutex::default(),
            propagation_changed,
            exclusions: Mutex::default(),
        }
    }

    pub(crate) fn newest(&self) -> Option<Arc<PublishedView>> {
        self.newest.borrow().clone()
    }

    /// The newest view, and the last revision at which that view is known to be up to date.
    pub(crate) fn current_view(&self) -> Option<(Arc<MeshView>, Revision)> {
        // Read the revision first, so that the view is never older than the revision.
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

    /// Returns a fault for each resource of the mesh that is not fully in effect.
    pub(crate) fn list_unapplied(&self) -> Vec<Fault> {
        let mut checked = self.checked.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(newest) = self.newest() else { return Vec::new() };
        let found = match checked.take() {
            Some((previous, known)) => newest.view.update_unapplied(&previous, known),
            None => newest.view.unapplied(),
        };
        *checked = Some((Arc::clone(&newest.view), found.clone()));
        newest.with_host_names.values().filter_map(|resource| newest.check_host_name(resource)).chain(found).collect()
    }

    /// Lists the connected proxies, sorted by name. If `names` is given, lists only the proxies with these names.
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

    /// Publishes a view to the affected proxies, and returns the number of these proxies.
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
                // View verification is enabled: also wake the unaffected proxies, so that their actors check that the
                // configuration really is unchanged.
                let others = subscribers.iter().filter(|(name, _)| !published.touched.contains(name));
                others.for_each(|(_, subscriber)| offer(&subscriber.offers, true));
            }
            let is_affected = |it: &&Standby| published.rebuilt.is_some() || published.touched.contains(&it.proxy);
            self.standbys().values().filter(is_affected).for_each(|standby| offer(&standby.offers, true));
            subscribers.publish(changes, &published.touched, Instant::now(), offer)
        };
        self.propagation_changed.notify_waiters();
        count
    }

    /// Whether a proxy has not been woken for a non-urgent view yet.
    pub(crate) fn has_deferred(&self) -> bool {
        self.subscribers().has_deferred()
    }

    /// Lets these proxies wait no longer for further additions.
    pub(crate) fn end_delays(&self) {
        self.subscribers().end_delays(Instant::now());
    }

    /// Wakes those of these proxies that have not been woken for another non-urgent view within `interval`.
    pub(crate) fn wake_deferred(&self, interval: Duration) {
        self.subscribers()
            .take_deferred(Instant::now(), interval)
            .into_iter()
            .for_each(|offers| offers.send_modify(|_| {}));
    }

    /// Records a revision that does not affect the mesh.
    pub(crate) fn pass(&self, revision: Revision) {
        self.subscribers().pass(revision);
        self.propagation_changed.notify_waiters();
    }

    /// Called when the mesh is deleted. Wakes the tasks that wait for proxies to ACK a revision.
    pub(crate) fn notify_deleted(&self) {
        self.propagation_changed.notify_waiters();
    }

    /// Records the newest revision that a proxy has answered. `rejections` replaces the proxy's list of rejected resources;
    /// `None` keeps the current list.
    pub(crate) fn record_answers(
        &self,
        proxy: &str,
        stream: u64,
        revision: Option<Revision>,
        rejections: Option<Arc<[RejectedResource]>>,
    ) {
        self.subscribers().answered(proxy, stream, revision, rejections);
        self.propagation_changed.notify_waiters();
    }

    /// Records that `revisions` did not change the proxy's configuration.
    pub(crate) fn record_unaltered(&self, proxy: &str, stream: u64, revisions: RevisionRange) {
        self.subscribers().unaltered(proxy, stream, revisions);
    }

    /// Returns the stored resources whose changes may have caused the rejection `refused`; `None` if the changes are unknown.
    pub(crate) fn find_changed_resources(&self, proxy: &str, refused: &Rejection) -> Option<Vec<Key>> {
        self.subscribers().changed(proxy, |revision| refused.covers(revision))
    }

    /// The policies that were excluded from the proxy's configuration when the proxy was last connected with this token.
    pub(crate) fn exclusions(&self, proxy: &str, token: TokenHash) -> ExcludedPolicies {
        let exclusions = self.exclusions.lock().unwrap_or_else(PoisonError::into_inner);
        let own = exclusions.get(proxy).filter(|previous| previous.token == token);
        own.map(|own| own.policies.on_new_stream()).unwrap_or_default()
    }

    /// Remembers the policies that are excluded from the proxy's configuration, for use when the proxy reconnects.
    pub(crate) fn remember_exclusions(&self, proxy: &Arc<str>, token: TokenHash, excluded: &ExcludedPolicies) {
        let mut exclusions = self.exclusions.lock().unwrap_or_else(PoisonError::into_inner);
        if excluded.is_empty() {
            exclusions.remove(proxy);
            return;
        }
        // Each remembered rejection takes about a kilobyte. If a limit is exceeded, the proxy with the most rejections is
        // evicted first.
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

    /// Records why some resources could not be applied to the proxy's configuration.
    pub(crate) fn record_unapplied(&self, proxy: &str, stream: u64, unapplied: &[Fault]) {
        self.subscribers().unapplied(proxy, stream, unapplied);
    }

    /// Determines which proxies of this mesh have ACKed, rejected or not yet answered the queried revisions. Adds the result
    /// to the report `total`.
    pub(crate) fn propagation(&self, query: RevisionQuery<'_>, total: &mut Propagation) {
        self.subscribers().propagation(&self.mesh, query, Instant::now(), total);
    }

    /// Whether a caller can stop waiting for this mesh: all affected proxies have answered, or a proxy has rejected the change.
    pub(crate) fn is_settled(&self, query: RevisionQuery<'_>) -> bool {
        self.subscribers().is_settled(query)
    }

    fn subscribers(&self) -> MutexGuard<'_, Subscribers<watch::Sender<Option<Arc<PublishedView>>>>> {
        self.subscribers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes a proxy to new views. Returns `None` if the proxy already has a stream.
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
        self.slot_freed.notify_waiters();
        self.propagation_changed.notify_waiters();
    }
}
