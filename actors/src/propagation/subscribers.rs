//! Tracks the connected proxies of a mesh: which views each proxy was notified of, and how it answered (ACK or NACK).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{Fault, Key, Timestamp};
use store::Revision;
use tokio::time::Instant;
use xds::Touched;
use xds::session::RevisionRange;

use super::revision_history::{KnownEffect, RevisionEffect, RevisionHistory};
use super::unaltered::UnalteredRevisions;
use super::{AcknowledgedProxies, PendingProxy, Propagation, RejectedResource, RejectingProxy, RevisionQuery};

/// The usual shortest time between two updates of a proxy that are not urgent, because they only add endpoints.
pub(crate) const ADDITION_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Subscriber<T> {
    /// The ID of the proxy's xDS stream.
    pub(crate) stream: u64,
    /// The channel on which the proxy's actor receives new views.
    pub(crate) offers: T,
    /// The last revision that the mesh had processed when the proxy connected. All revisions up to here are included in the
    /// proxy's initial configuration.
    joined: Revision,
    joined_at: Instant,
    /// The revision of the view from which the proxy's initial configuration is generated.
    first_view: Revision,
    /// Revision of the newest view that the proxy was notified of.
    notified: Revision,
    /// When the proxy was notified of its oldest unanswered view.
    behind_since: Instant,
    /// Whether the proxy's actor has been given a non-urgent view, but has not been woken yet.
    is_deferred: bool,
    /// When the actor was last woken for a non-urgent view.
    last_addition: Instant,
    /// Until when its deferred views may wait in any case, see [`ViewChanges::addition_delay`].
    held_until: Instant,
    answered: Option<Revision>,
    rejections: Arc<[RejectedResource]>,
    /// When the proxy first rejected each resource, by resource name.
    pub(crate) rejected_at: BTreeMap<Arc<str>, Timestamp>,
    unapplied: Arc<[Fault]>,
    unaltered: UnalteredRevisions,
}

/// A proxy's ACK state for a revision that affects the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AckState {
    Pending {
        since: Instant,
    },
    /// The effect is `undetermined` if the proxy connected after the revision, or the revision is too old to tell whether it has
    /// changed the proxy.
    Acked {
        undetermined: bool,
    },
    Refused,
}

impl<T> Subscriber<T> {
    /// Faults that explain why some resources could not be applied to the proxy's configuration.
    pub(crate) fn unapplied(&self) -> &Arc<[Fault]> {
        &self.unapplied
    }

    /// The newest revision that the proxy has fully ACKed or NACKed; `None` until the proxy has answered its initial
    /// configuration.
    pub(crate) fn answered(&self) -> Option<Revision> {
        self.answered
    }

    pub(crate) fn rejections(&self) -> &Arc<[RejectedResource]> {
        &self.rejections
    }

    /// Wakes the actor for a deferred view, unless it was woken for another one within `interval`. Returns whether it is woken.
    fn end_deferral(&mut self, now: Instant, interval: Duration) -> bool {
        let is_due =
            self.is_deferred && now >= self.held_until && now.saturating_duration_since(self.last_addition) >= interval;
        if is_due {
            self.is_deferred = false;
            self.last_addition = now;
        }
        is_due
    }

    /// Whether the proxy was notified of a view that Envoy has not yet ACKed or NACKed.
    fn is_behind(&self) -> bool {
        self.answered.is_none_or(|answered| answered < self.notified)
    }

    /// The state for one revision; `None` if that does not affect the proxy.
    fn find_ack_state(&self, name: &str, revision: Revision, effect: KnownEffect<'_>) -> Option<AckState> {
        let (since, view) = match effect {
            _ if revision <= self.joined => (self.joined_at, self.first_view),
            KnownEffect::Touched(touched, at) if touched.contains(name) => (at, self.notified),
            KnownEffect::Touched(..) | KnownEffect::Nobody => return None,
            KnownEffect::Forgotten => (self.behind_since, self.notified),
        };
        if self.refused(RevisionQuery::Exactly(&[revision])).next().is_some() {
            return Some(AckState::Refused);
        }
        if self.answered.is_none_or(|answered| answered < revision.min(view)) {
            return Some(AckState::Pending { since });
        }
        // A proxy whose configuration this revision did not change is omitted, but only after the proxy has answered. An earlier
        // revision may have made the same change, and the proxy may not have ACKed that change yet.
        let undetermined =
            effect == KnownEffect::Forgotten || revision <= self.joined || self.unaltered.has_forgotten(revision.0);
        (!self.unaltered.contains(revision.0)).then_some(AckState::Acked { undetermined })
    }

    fn refused(&self, query: RevisionQuery<'_>) -> impl Iterator<Item = &RejectedResource> {
        self.rejections.iter().filter(move |refusal| match query {
            RevisionQuery::Exactly(revisions) => revisions.iter().any(|it| refusal.rejection.covers(it.0)),
            RevisionQuery::UpTo(_) => true,
        })
    }
}

/// The changes between the previous view of a mesh and a new view.
#[derive(Clone, Debug)]
pub(crate) struct ViewChanges {
    /// If the whole mesh was reloaded from a snapshot of the store, the revision of that snapshot.
    pub(crate) snapshot_revision: Option<Revision>,
    /// The applied revisions, in order.
    pub(crate) steps: Vec<RevisionEffect>,
    /// The proxies affected by changes that have no revision, such as a host name that resolves to a new address.
    pub(crate) touched_otherwise: Touched,
    /// The proxies whose actors are woken at once. The other affected proxies are also reported as pending, but their actors
    /// are woken only once in each `addition_interval`, see [`Subscribers::take_deferred`].
    pub(crate) urgent: Touched,
    pub(crate) addition_interval: Duration,
    /// How long these other proxies wait at least for further additions.
    pub(crate) addition_delay: Duration,
    /// Revision of the view.
    pub(crate) revision: Revision,
}

impl ViewChanges {
    /// Creates an empty set of changes for a view at `revision`.
    pub(crate) fn new(revision: Revision) -> Self {
        Self {
            snapshot_revision: None,
            steps: Vec::new(),
            touched_otherwise: Touched::None,
            urgent: Touched::All,
            addition_interval: ADDITION_INTERVAL,
            addition_delay: Duration::ZERO,
            revision,
        }
    }

    /// All affected proxies.
    pub(crate) fn touched(&self) -> Touched {
        if self.snapshot_revision.is_some() {
            return Touched::All;
        }
        self.steps.iter().fold(self.touched_otherwise.clone(), |all, step| all.or(step.touched.clone()))
    }
}

/// The connected proxies of a mesh, by name.
#[derive(Debug)]
pub(crate) struct Subscribers<T> {
    by_name: BTreeMap<Arc<str>, Subscriber<T>>,
    history: RevisionHistory,
    /// Revision of the newest view.
    published: Revision,
    folded: Revision,
    may_have_deferred: bool,
}

impl<T> Default for Subscribers<T> {
    fn default() -> Self {
        Self {
            by_name: BTreeMap::new(),
            history: RevisionHistory::default(),
            published: Revision(0),
            folded: Revision(0),
            may_have_deferred: false,
        }
    }
}

impl<T> Subscribers<T> {
    /// Adds a proxy. Returns `false` if a proxy with this name is already subscribed.
    pub(crate) fn join(&mut self, name: Arc<str>, stream: u64, offers: T, now: Instant) -> bool {
        if self.by_name.contains_key(&name) {
            return false;
        }
        let subscriber = Subscriber {
            stream,
            offers,
            joined: self.folded,
            joined_at: now,
            first_view: self.published,
            notified: self.published,
            behind_since: now,
            is_deferred: false,
            // A new proxy gets its first addition at once, unless the replica is busy.
            last_addition: now.checked_sub(ADDITION_INTERVAL).unwrap_or(now),
            held_until: now,
            answered: None,
            rejections: Arc::new([]),
            rejected_at: BTreeMap::new(),
            unapplied: Arc::new([]),
            unaltered: UnalteredRevisions::default(),
        };
        self.by_name.insert(name, subscriber);
        true
    }

    /// Removes the proxy, but only if `stream` is still its current stream.
    pub(crate) fn leave(&mut self, name: &str, stream: u64) {
        if self.by_name.get(name).is_some_and(|subscriber| subscriber.stream == stream) {
            self.by_name.remove(name);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Subscriber<T>)> {
        self.by_name.iter()
    }

    pub(crate) fn get(&self, name: &str) -> Option<(&Arc<str>, &Subscriber<T>)> {
        self.by_name.get_key_value(name)
    }

    /// Records a new view. Calls `tell` for each connected proxy in `touched`, with a flag that says whether to wake the
    /// proxy's actor now. Returns the number of notified proxies.
    pub(crate) fn publish(
        &mut self,
        changes: &ViewChanges,
        touched: &Touched,
        now: Instant,
        mut tell: impl FnMut(&T, bool),
    ) -> usize {
        if let Some(revision) = changes.snapshot_revision {
            self.history.restart(revision);
        }
        changes.steps.iter().for_each(|step| self.history.push(step.clone(), now));
        self.published = self.published.max(changes.revision);
        self.pass(changes.revision);
        let mut count = 0;
        let mut notify = |name: &str, subscriber: &mut Subscriber<T>| {
            if !subscriber.is_behind() {
                subscriber.behind_since = now;
            }
            subscriber.notified = changes.revision;
            count += 1;
            let held_until = now + changes.addition_delay;
            subscriber.held_until =
                if subscriber.is_deferred { held_until.min(subscriber.held_until) } else { held_until };
            subscriber.is_deferred = !changes.urgent.contains(name);
            subscriber.end_deferral(now, changes.addition_interval);
            self.may_have_deferred |= subscriber.is_deferred;
            tell(&subscriber.offers, !subscriber.is_deferred);
        };
        match touched {
            Touched::None => {}
            Touched::Some(names) => {
                for name in names {
                    self.by_name.get_mut(name).into_iter().for_each(|subscriber| notify(name, subscriber));
                }
            }
            Touched::All => self.by_name.iter_mut().for_each(|(name, subscriber)| notify(name, subscriber)),
        }
        count
    }

    /// Whether [`Self::take_deferred`] may have a proxy to wake, now or later.
    pub(crate) fn has_deferred(&self) -> bool {
        self.may_have_deferred
    }

    /// Returns the channels of the proxies with a deferred view that have not been woken for another one within `interval`. The
    /// caller must wake these proxies.
    pub(crate) fn take_deferred(&mut self, now: Instant, interval: Duration) -> Vec<&T> {
        let mut due = Vec::new();
        self.may_have_deferred = false;
        for subscriber in self.by_name.values_mut() {
            let is_due = subscriber.end_deferral(now, interval);
            self.may_have_deferred |= subscriber.is_deferred;
            due.extend(is_due.then_some(&subscriber.offers));
        }
        due
    }

    /// Ends the [`ViewChanges::addition_delay`] of all proxies.
    pub(crate) fn end_delays(&mut self, now: Instant) {
        self.by_name.values_mut().for_each(|subscriber| subscriber.held_until = now);
    }

    /// The last revision that the mesh has processed, whether or not it led to a new view.
    pub(crate) fn folded(&self) -> Revision {
        self.folded
    }

    /// Records a revision that does not affect the mesh.
    pub(crate) fn pass(&mut self, revision: Revision) {
        self.folded = self.folded.max(revision);
    }

    /// Records the newest revision that a proxy has answered. `rejections` replaces the proxy's list of rejected resources;
    /// `None` keeps the current list.
    pub(crate) fn answered(
        &mut self,
        name: &str,
        stream: u64,
        revision: Option<Revision>,
        rejections: Option<Arc<[RejectedResource]>>,
    ) {
        let Some(subscriber) = self.by_name.get_mut(name).filter(|subscriber| subscriber.stream == stream) else {
            return;
        };
        if let Some(rejections) = rejections {
            let previous = std::mem::take(&mut subscriber.rejected_at);
            let with_time =
                |name: &Arc<str>| (Arc::clone(name), previous.get(name).copied().unwrap_or_else(clock::now));
            subscriber.rejected_at = rejections.iter().map(|it| with_time(&it.rejection.name)).collect();
            subscriber.rejections = rejections;
        }
        subscriber.answered = subscriber.answered.max(revision);
    }

    /// Records that `revisions` did not change the proxy's configuration.
    pub(crate) fn unaltered(&mut self, name: &str, stream: u64, revisions: RevisionRange) {
        if let Some(subscriber) = self.by_name.get_mut(name).filter(|subscriber| subscriber.stream == stream) {
            subscriber.unaltered.push(revisions);
        }
    }

    /// Records why some resources could not be applied to the proxy's configuration.
    pub(crate) fn unapplied(&mut self, name: &str, stream: u64, unapplied: &[Fault]) {
        let subscriber = self.by_name.get_mut(name).filter(|subscriber| subscriber.stream == stream);
        if let Some(subscriber) = subscriber.filter(|subscriber| *subscriber.unapplied != *unapplied) {
            subscriber.unapplied = unapplied.into();
        }
    }

    /// Returns the changed resources of the revisions that the filter `covers` selects. Skips revisions that did not affect
    /// the proxy. Returns `None` if the proxy is not connected, or if the changes of a selected revision are unknown.
    pub(crate) fn changed(&self, name: &str, covers: impl Fn(u64) -> bool) -> Option<Vec<Key>> {
        let subscriber = self.by_name.get(name)?;
        // Revisions up to `joined` are part of the proxy's initial configuration, so their changes are not tracked individually.
        if subscriber.joined.0 > 0 && covers(subscriber.joined.0) {
            return None;
        }
        self.history.changed(name, covers).map(|keys| keys.into_iter().collect())
    }

    /// Determines which proxies of this mesh have ACKed, rejected or not yet answered the queried revisions. Adds the result
    /// to the report `total`.
    pub(crate) fn propagation(&self, mesh: &Arc<str>, query: RevisionQuery<'_>, now: Instant, total: &mut Propagation) {
        total.folded &= self.folded >= query.revision();
        let mut acked = AcknowledgedProxies { mesh: Arc::clone(mesh), ..AcknowledgedProxies::default() };
        for (name, subscriber, ack_state) in self.list_ack_states(query, |_| true) {
            let mesh = Arc::clone(mesh);
            let name = Arc::clone(name);
            total.concerned += 1;
            match ack_state {
                AckState::Acked { undetermined } => {
                    total.acked += 1;
                    let names = if undetermined { &mut acked.undetermined } else { &mut acked.altered };
                    names.extend(matches!(query, RevisionQuery::Exactly(_)).then_some(name));
                }
                AckState::Pending { since } => {
                    total.pending.push(PendingProxy { mesh, name, age: now.saturating_duration_since(since) });
                }
                AckState::Refused => {
                    let rejections = subscriber.refused(query).cloned().collect();
                    total.rejected.push(RejectingProxy { mesh, name, rejections });
                }
            }
        }
        if !acked.altered.is_empty() || !acked.undetermined.is_empty() {
            total.acked_by.push(acked);
        }
    }

    /// Whether a caller can stop waiting for `query`: the mesh has processed the revision, and either all affected proxies
    /// have answered or at least one proxy has rejected a resource.
    pub(crate) fn is_settled(&self, query: RevisionQuery<'_>) -> bool {
        let mut behind = self.list_ack_states(query, Subscriber::is_behind);
        let mut refusing = self.list_ack_states(query, |subscriber| !subscriber.rejections.is_empty());
        self.folded >= query.revision()
            && (refusing.any(|(_, _, ack_state)| ack_state == AckState::Refused)
                || !behind.any(|(_, _, ack_state)| matches!(ack_state, AckState::Pending { .. })))
    }

    /// Yields the ACK state of each proxy that the queried revisions affect. The predicate `of` filters the proxies. If a
    /// revision is no longer in the history, every proxy counts as affected.
    fn list_ack_states(
        &self,
        query: RevisionQuery<'_>,
        of: impl Fn(&Subscriber<T>) -> bool,
    ) -> impl Iterator<Item = (&Arc<str>, &Subscriber<T>, AckState)> {
        let revisions = if let RevisionQuery::Exactly(revisions) = query { revisions } else { &[] };
        let newest_first = Vec::from_iter(revisions.iter().rev().map(|it| (*it, self.history.seen(*it))));
        self.by_name.iter().filter(move |(_, subscriber)| of(subscriber)).filter_map(move |(name, subscriber)| {
            let is_refused = subscriber.refused(query).next().is_some();
            let mut states =
                newest_first.iter().filter_map(|(at, effect)| subscriber.find_ack_state(name, *at, *effect));
            let ack_state = match query {
                RevisionQuery::UpTo(_) if is_refused => AckState::Refused,
                RevisionQuery::UpTo(_) if subscriber.is_behind() => {
                    AckState::Pending { since: subscriber.behind_since }
                }
                RevisionQuery::UpTo(_) => AckState::Acked { undetermined: false },
                RevisionQuery::Exactly(_) if is_refused && states.clone().any(|it| it == AckState::Refused) => {
                    AckState::Refused
                }
                // A proxy that runs a revision also runs the earlier ones.
                RevisionQuery::Exactly(_) => states.next()?,
            };
            Some((name, subscriber, ack_state))
        })
    }
}
