//! Responses of one type that the proxy has not answered yet.
//!
//! There is at most one. Only clusters can have more, because Envoy does not answer them while one of them warms.
//! That can take as long as a health check or a DNS lookup.

use std::sync::Arc;
use std::time::Duration;

use super::known_versions::ProxyHas;
use super::message::{Nonce, RevisionRange};
use crate::proxy_config::ContentHash;

/// Maximum number of unanswered responses that the proxy may not have read yet.
const UNREAD_LEN_MAX: usize = 4;

/// Maximum number of unanswered responses.
const LEN_MAX: usize = 256;

/// How long warming clusters delay the listeners and clusters that do not depend on them, before the caller uses
/// [`Session::stop_waiting`](super::Session::stop_waiting). Clusters that only need endpoints and secrets are ready much sooner.
/// Health checks and DNS can take many seconds.
pub const WARMING_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a cluster that never warms blocks the next batch. This is longer than the default timeout of a health check.
pub(super) const BATCH_TIMEOUT: Duration = Duration::from_secs(20);

/// The change of one resource in a response.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) name: Arc<str>,
    /// What the proxy has before it, if it accepts all earlier responses.
    pub(super) before: ProxyHas,
    /// What the proxy has after it.
    pub(super) after: ProxyHas,
}

/// A response that the proxy has not answered yet.
#[derive(Clone, Debug)]
pub(super) struct SentResponse {
    pub(super) nonce: Nonce,
    /// The revision that the proxy runs for this type once it accepts the response.
    pub(super) covers: u64,
    /// The revisions whose changes the response may contain.
    pub(super) span: RevisionRange,
    /// Resources in the response that were unwanted for a while and became wanted again by these later revisions.
    pub(super) again: Vec<(Arc<str>, RevisionRange)>,
    /// New versions ordered by name, then removals.
    pub(super) changes: Vec<Change>,
    /// The proxy has answered a later message, so it delays this answer on purpose.
    is_read: bool,
    /// It replaces a batch of clusters, and the next batch waits for its answer.
    pub(super) is_batch: bool,
    /// How often the wait for its answer has timed out.
    timeouts: u8,
}

impl SentResponse {
    pub(super) fn new(nonce: Nonce, span: RevisionRange, changes: Vec<Change>) -> Self {
        let covers = span.after;
        Self { nonce, covers, span, again: Vec::new(), changes, is_read: false, is_batch: false, timeouts: 0 }
    }

    /// The answer takes so long that nothing but the next batch waits for it.
    fn is_overdue(&self) -> bool {
        self.timeouts > 0
    }

    /// The new versions in the response.
    pub(super) fn upserts(&self) -> impl Iterator<Item = (&Arc<str>, ContentHash)> {
        self.changes.iter().filter_map(|change| match change.after {
            ProxyHas::Version(version) => Some((&change.name, version)),
            ProxyHas::Nothing | ProxyHas::UnknownVersion => None,
        })
    }

    fn list_new(&self) -> impl Iterator<Item = &Arc<str>> {
        let is_version = |has| matches!(has, ProxyHas::Version(_));
        self.changes.iter().filter(move |it| is_version(it.after) && !is_version(it.before)).map(|change| &change.name)
    }

    /// Whether it replaces or removes a resource whose version on the proxy is unknown.
    pub(super) fn replaces_unknown(&self) -> bool {
        self.changes.iter().any(|change| change.before == ProxyHas::UnknownVersion)
    }

    /// Whether it removes resources.
    pub(super) fn removes(&self) -> bool {
        self.changes.iter().any(|change| change.after == ProxyHas::Nothing)
    }
}

/// The unanswered responses, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct InFlight(Vec<SentResponse>);

impl InFlight {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether another response may be sent.
    pub(super) fn has_room(&self) -> bool {
        let unread = self.0.iter().filter(|sent| !sent.is_read).count();
        let is_waited_for = |sent: &SentResponse| !sent.is_read && !sent.is_overdue();
        !self.0.iter().any(is_waited_for) && unread < UNREAD_LEN_MAX && self.0.len() < LEN_MAX
    }

    /// Whether an unanswered response contains resources, not only removals.
    pub(super) fn has_upserts(&self) -> bool {
        self.0.iter().any(|sent| sent.upserts().next().is_some())
    }

    /// Whether an unanswered response contains this resource.
    pub(super) fn has_upsert(&self, name: &str) -> bool {
        self.0.iter().flat_map(SentResponse::upserts).any(|(sent, _)| **sent == *name)
    }

    /// The names of resources in unanswered responses.
    pub(super) fn upserted(&self) -> Vec<Arc<str>> {
        self.0.iter().flat_map(SentResponse::upserts).map(|(name, _)| Arc::clone(name)).collect()
    }

    /// The names that unanswered responses remove.
    pub(super) fn removed(&self) -> impl Iterator<Item = &Arc<str>> {
        let changes = self.0.iter().flat_map(|sent| &sent.changes);
        changes.filter(|change| change.after == ProxyHas::Nothing).map(|change| &change.name)
    }

    /// Whether a response with new resources is unanswered and not overdue.
    pub(super) fn is_waited_for(&self) -> bool {
        self.0.iter().any(|sent| !sent.is_overdue() && sent.upserts().next().is_some())
    }

    /// The same for resources of which the proxy may have no version yet.
    pub(super) fn is_waited_for_new(&self) -> bool {
        self.0.iter().any(|sent| !sent.is_overdue() && sent.list_new().next().is_some())
    }

    /// The unanswered resources of which the proxy may have no version yet.
    pub(super) fn list_new(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.iter().flat_map(SentResponse::list_new)
    }

    /// Whether [`Self::stop_waiting`] would change anything.
    pub(super) fn may_become_overdue(&self) -> bool {
        self.0.iter().any(|sent| !sent.is_overdue()) || self.has_warming_batch()
    }

    /// Whether further replacements of clusters must wait for an answer.
    pub(super) fn has_warming_batch(&self) -> bool {
        self.0.iter().any(|sent| sent.is_batch && WARMING_TIMEOUT * sent.timeouts.into() < BATCH_TIMEOUT)
    }

    pub(super) fn push(&mut self, sent: SentResponse) {
        // Mostly there is one, and a list would keep room for four.
        self.0.reserve_exact(1);
        self.0.push(sent);
    }

    /// Removes and returns the response with this number, which was answered.
    pub(super) fn take(&mut self, nonce: Nonce) -> Option<SentResponse> {
        let at = self.0.iter().position(|sent| sent.nonce == nonce)?;
        Some(self.0.remove(at))
    }

    /// Whether the response with this number brings a resource that the proxy may not have.
    pub(super) fn brings_new(&self, nonce: Nonce) -> bool {
        let sent = self.0.iter().find(|sent| sent.nonce == nonce);
        let is_new =
            |change: &Change| !matches!(change.before, ProxyHas::Version(_)) && change.after != ProxyHas::Nothing;
        sent.is_some_and(|sent| sent.changes.iter().any(is_new))
    }

    pub(super) fn last_mut(&mut self) -> Option<&mut SentResponse> {
        self.0.last_mut()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut SentResponse> {
        self.0.iter_mut()
    }

    /// The proxy answered the response with this number, of any type. So it has read all earlier ones.
    pub(super) fn read_before(&mut self, nonce: Nonce) {
        for sent in self.0.iter_mut().filter(|sent| sent.nonce < nonce) {
            sent.is_read = true;
        }
    }

    /// The proxy subscribed to what these resources need. So it has read the responses that contained them.
    pub(super) fn read_with(&mut self, names: &[Arc<str>]) {
        for sent in self.0.iter_mut().filter(|sent| !sent.is_read) {
            let is_in = |name: &Arc<str>| sent.changes.binary_search_by(|change| change.name.cmp(name)).is_ok();
            sent.is_read = names.iter().any(is_in);
        }
    }

    /// The wait for the answers to the responses sent so far has timed out.
    pub(super) fn stop_waiting(&mut self) {
        for sent in &mut self.0 {
            sent.timeouts = sent.timeouts.saturating_add(1);
        }
    }
}
