//! The session of one type: what the proxy subscribed to, what it has, and what was sent.

mod nack;
mod next_response;
mod retention;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use next_response::Part;

use super::due::Due;
use super::in_flight::InFlight;
use super::known_versions::{KnownVersions, ProxyHas};
use super::message::{DeltaRequest, Rejection, RequestKind, RevisionRange, and_then};
use super::subscription::Subscription;
use super::suspects::Suspects;
use crate::proxy_config::{ContentHash, ResourceType, TypeConfig};

/// A version that the proxy rejected.
#[derive(Clone, Debug)]
struct Refused {
    rejection: Rejection,
    /// Something changed that could make the proxy accept it: it is sent again.
    is_retried: bool,
}

/// The session of one type.
#[derive(Clone, Debug)]
pub(super) struct TypeState {
    ty: ResourceType,
    subscription: Subscription,
    /// Whether the proxy has subscribed to this type.
    opened: bool,
    /// The first request for all resources must be answered, even if there are none.
    owes_answer: bool,
    /// What the proxy has if it accepts all unanswered responses.
    known: KnownVersions,
    in_flight: InFlight,
    /// Removals in a rejected response: it is unknown whether the proxy made them.
    refused_removals: BTreeSet<Arc<str>>,
    /// Removals of listeners that the last response has left for the next one.
    delayed_removals: BTreeSet<Arc<str>>,
    /// See [`Self::postpone`].
    postponed: BTreeSet<Arc<str>>,
    /// Clusters that are not removed yet, with their remaining ticks. See [`retention`].
    retained: BTreeMap<Arc<str>, u8>,
    /// The proxy may wait for resources that do not exist: removals are sent at once.
    tells_missing: bool,
    /// The first request for this type takes so long that nothing waits for it any longer.
    is_overdue: bool,
    rejected: BTreeMap<Arc<str>, Refused>,
    suspects: Suspects,
    /// The difference between configuration and proxy; `None` when it must be computed again.
    difference: Option<Due>,
    /// The end of the last batch, if it left replacements for the next one.
    last_replaced: Option<Arc<str>>,
    /// The proxy has accepted or rejected all changes up to this revision.
    answered: u64,
}

impl TypeState {
    pub(super) fn new(ty: ResourceType) -> Self {
        Self {
            ty,
            subscription: Subscription::default(),
            opened: false,
            owes_answer: false,
            known: KnownVersions::default(),
            in_flight: InFlight::default(),
            refused_removals: BTreeSet::new(),
            delayed_removals: BTreeSet::new(),
            postponed: BTreeSet::new(),
            retained: BTreeMap::new(),
            tells_missing: false,
            is_overdue: false,
            rejected: BTreeMap::new(),
            suspects: Suspects::default(),
            difference: None,
            last_replaced: None,
            answered: 0,
        }
    }

    pub(super) fn is_opened(&self) -> bool {
        self.opened
    }

    /// The version of a resource that the proxy has if it accepts all unanswered responses.
    pub(super) fn version(&self, name: &str) -> Option<ContentHash> {
        match self.known.get(name) {
            ProxyHas::Version(version) => Some(version),
            ProxyHas::Nothing | ProxyHas::UnknownVersion => None,
        }
    }

    /// The version of a resource that the proxy has acknowledged; `None` also while it has not answered another one.
    pub(super) fn find_accepted(&self, name: &str) -> Option<ContentHash> {
        self.version(name).filter(|_| !self.in_flight.has_upsert(name))
    }

    /// Whether the proxy has rejected this version.
    pub(super) fn has_rejected(&self, name: &str, version: ContentHash) -> bool {
        self.rejected.get(name).is_some_and(|refused| refused.rejection.version == version)
    }

    /// The names of the resources in `config` of which the proxy has another version.
    pub(super) fn list_replaced<'a>(&'a self, config: &'a TypeConfig) -> impl Iterator<Item = &'a Arc<str>> {
        self.known.list_different(config).into_iter().filter(|name| {
            let has = self.known.get(name);
            has != ProxyHas::Nothing && config.get(name).is_some_and(|it| has != ProxyHas::Version(it.version))
        })
    }

    /// Whether a response is unanswered, or [`Self::settle`] has found new versions to send.
    pub(super) fn is_busy(&self) -> bool {
        !self.in_flight.is_empty() || self.difference.as_ref().is_some_and(|due| due.upserts_len() > 0)
    }

    /// Whether that is so for a resource of which the proxy may have no version.
    pub(super) fn brings_new(&self) -> bool {
        self.in_flight.is_waited_for_new() || self.difference.as_ref().is_some_and(Due::may_bring_new)
    }

    /// Whether the proxy is told to remove what the configuration lacks.
    fn sends_removals(&self) -> bool {
        !matches!(self.ty, ResourceType::Route | ResourceType::ExtensionConfig)
    }

    /// The unanswered responses.
    pub(super) fn in_flight(&mut self) -> &mut InFlight {
        &mut self.in_flight
    }

    /// Whether other types should wait until the proxy has subscribed to this type and answered its responses.
    pub(super) fn is_waited_for(&self) -> bool {
        (!self.opened && !self.is_overdue) || self.in_flight.is_waited_for()
    }

    /// Whether [`Self::stop_waiting`] would change anything.
    pub(super) fn may_become_overdue(&self) -> bool {
        (!self.opened && !self.is_overdue) || self.in_flight.may_become_overdue()
    }

    /// Nothing waits any longer for this type.
    pub(super) fn stop_waiting(&mut self) {
        self.is_overdue = true;
        self.in_flight.stop_waiting();
    }

    pub(super) fn rejections(&self) -> impl Iterator<Item = &Rejection> {
        self.rejected.values().map(|refused| &refused.rejection)
    }

    /// Whether the proxy runs an older version of a resource because it rejected the newer one.
    pub(super) fn runs_last_good(&self, config: &TypeConfig) -> bool {
        let is_wanted = |name: &str, refused: ContentHash| config.get(name).is_some_and(|e| e.version == refused);
        self.rejections().any(|r| self.known.get(&r.name) != ProxyHas::Nothing && is_wanted(&r.name, r.version))
    }

    /// Whether the proxy has more than so many resources that the configuration lacks, besides retained ones.
    pub(super) fn has_more_unwanted_than(&self, count: usize, config: &TypeConfig) -> bool {
        self.sends_removals()
            && self
                .known
                .differences()
                .keys()
                .filter(|name| config.get(name).is_none())
                .nth(count + self.retained.len())
                .is_some()
    }

    pub(super) fn answered(&self) -> u64 {
        self.answered
    }

    /// Whether the subscription has too many names, or too many bytes.
    pub(super) fn subscribes_to_more_than(&self, count: usize, bytes: usize) -> bool {
        self.subscription.names().len() > count || self.subscription.name_bytes() > bytes
    }

    /// The same for the other places that keep names for the proxy. It reads all of them.
    pub(super) fn has_more_names_than(&self, count: usize, bytes: usize) -> bool {
        let exceeds = |names: &mut dyn Iterator<Item = &Arc<str>>| {
            let (seen, len) = names.fold((0, 0), |(seen, len), name| (seen + 1, len + name.len()));
            seen > count || len > bytes
        };
        exceeds(&mut self.known.differences().keys())
            || exceeds(&mut self.in_flight.removed().chain(&self.refused_removals))
    }

    /// The configuration of this type was changed by these revisions. If they bring back a rejected version, they are
    /// possible causes too.
    pub(super) fn config_changed(&mut self, former: &TypeConfig, config: &TypeConfig, span: RevisionRange) {
        self.difference = None;
        self.known.compare_with(config);
        if former.is_empty() {
            // A proxy that reconnects subscribes before it has a configuration.
            self.subscription.share_names(|name| self.known.shared_name(name));
        }
        let wants = |config: &TypeConfig, name: &str, version| config.get(name).is_some_and(|e| e.version == version);
        self.suspects.retain(|name, version| wants(config, name, version));
        let is_back = |name: &str, version| wants(config, name, version) && !wants(former, name, version);
        for (name, Refused { rejection, .. }) in &mut self.rejected {
            if is_back(name, rejection.version) {
                rejection.spans = and_then(&rejection.spans, span);
            }
        }
        for sent in self.in_flight.iter_mut() {
            let back = sent.upserts().filter(|(name, version)| is_back(name, *version));
            let again: Vec<_> = back.map(|(name, _)| (Arc::clone(name), span)).collect();
            sent.again.extend(again);
        }
    }

    /// Processes a request.
    pub(super) fn hear(&mut self, request: &DeltaRequest) -> RequestKind {
        let first = !self.opened;
        let wanted_all = self.subscription.is_wildcard();
        self.opened = true;
        let subscribe: Vec<_> = request.subscribe.iter().map(|name| self.known.shared_name(name)).collect();
        // Envoy asks for each filter in a request of its own. Comparing all resources each time would take quadratic time.
        let adds_one =
            matches!(&subscribe[..], [name] if !first && !self.subscription.wants(name) && self.add_due(name));
        self.subscription.update(first, &subscribe, &request.unsubscribe);
        self.owes_answer = self.subscription.is_wildcard() && (self.owes_answer || !wanted_all);
        if first {
            if !request.initial_versions.is_empty() {
                self.known.replace(&request.initial_versions);
            }
            self.difference = None;
        } else if !adds_one {
            self.resubscribe(&request.subscribe);
        }
        self.unsubscribe(&request.unsubscribe, wanted_all || first);
        self.take_answer(request)
    }

    /// Adds a resource that the proxy lacks to the computed difference. Returns `false` if that must be computed again.
    fn add_due(&mut self, name: &str) -> bool {
        let (Some(due), Some(wanted)) = (&mut self.difference, self.known.missing(name)) else { return false };
        due.add(self.ty, wanted.versioned(), ProxyHas::Nothing);
        true
    }

    /// A proxy that subscribes to a name gets the resource again, even if it should have the newest version: it may
    /// have dropped it.
    fn resubscribe(&mut self, names: &[Arc<str>]) {
        for name in names {
            self.forget(name);
            self.rejected.remove(name);
            self.difference = None;
        }
    }

    /// Sends the resource again if the proxy has it or has rejected it.
    pub(super) fn forget(&mut self, name: &Arc<str>) {
        if let Some(refused) = self.rejected.get_mut(name) {
            refused.is_retried = true;
        }
        self.known.forget(name);
        self.difference = None;
    }

    /// Whether the proxy lacks the wanted version of a resource, and has not rejected it.
    pub(super) fn is_unsent(&self, name: &str, config: &TypeConfig) -> bool {
        let refused = self.rejected.get(name).map(|refused| refused.rejection.version);
        self.known.differences().contains_key(name) && config.get(name).is_some_and(|e| Some(e.version) != refused)
    }

    /// Does not replace what the proxy has of a resource until [`Self::release`].
    pub(super) fn postpone(&mut self, name: &Arc<str>) {
        self.postponed.insert(Arc::clone(name));
        self.difference = None;
    }

    /// Ends [`Self::postpone`] for some resources.
    pub(super) fn release(&mut self, is_released: impl Fn(&str) -> bool) {
        let before = self.postponed.len();
        self.postponed.retain(|name| !is_released(name));
        if self.postponed.len() < before {
            self.difference = None;
        }
    }

    /// The proxy has a resource that it did not report.
    pub(super) fn turns_up(&mut self, name: &Arc<str>) {
        if self.opened && self.known.get(name) == ProxyHas::Nothing {
            self.known.set(name, ProxyHas::UnknownVersion);
            self.difference = None;
        }
    }

    /// The names that the proxy subscribed to individually.
    pub(super) fn asked_for(&self) -> Vec<Arc<str>> {
        let mut names: Vec<_> = self.subscription.names().iter().cloned().collect();
        names.sort_unstable();
        names
    }

    /// The names of the unsent resources of which the proxy has no usable version.
    pub(super) fn list_lacking(&self) -> Vec<Arc<str>> {
        self.known.differences().keys().filter(|name| self.version(name).is_none()).cloned().collect()
    }

    /// Tells the proxy that a resource does not exist, even if it was never sent; `false` when the proxy did not
    /// subscribe to it.
    pub(super) fn tell_missing(&mut self, name: &Arc<str>) -> bool {
        let is_asked_for = self.subscription.names().contains(name);
        if is_asked_for {
            self.known.set(name, ProxyHas::UnknownVersion);
            self.tells_missing = true;
            self.difference = None;
        }
        is_asked_for
    }

    /// Whether removals must be sent at once.
    pub(super) fn tells_missing(&self) -> bool {
        self.tells_missing
    }

    /// Sends everything again that the proxy has.
    pub(super) fn forget_all(&mut self) {
        for name in self.subscription.names() {
            self.known.forget(name);
        }
        self.difference = None;
    }

    fn unsubscribe(&mut self, names: &[Arc<str>], may_have_others: bool) {
        if names.is_empty() {
            return;
        }
        self.difference = None;
        let subscription = &self.subscription;
        if subscription.is_wildcard() {
            // The proxy does not know whether a name that it unsubscribed from is still included in `*`. So it is
            // told.
            for name in names.iter().filter(|name| !subscription.names().contains(*name)) {
                self.known.set(name, ProxyHas::UnknownVersion);
            }
        } else if may_have_others {
            self.known.retain(|name| subscription.wants(name));
        } else {
            names.iter().for_each(|name| self.known.set(name, ProxyHas::Nothing));
        }
        self.rejected.retain(|name, _| subscription.wants(name));
    }

    fn take_answer(&mut self, request: &DeltaRequest) -> RequestKind {
        let Some(nonce) = request.nonce else { return RequestKind::Subscription };
        let Some(sent) = self.in_flight.take(nonce) else { return RequestKind::Stale };
        match &request.error {
            None => {
                // The rejection of another version stays valid as long as that version is wanted.
                for (name, version) in sent.upserts() {
                    if self.rejected.get(name).is_some_and(|refused| refused.rejection.version == version) {
                        self.rejected.remove(name);
                    }
                }
                if self.ty == ResourceType::Listener && sent.replaces_unknown() {
                    // The replaced listener may have had the address that a rejected one needs.
                    self.retry_refused();
                }
                self.answered = self.answered.max(sent.covers);
                RequestKind::Ack
            }
            Some(message) => {
                self.refuse(&sent, message);
                RequestKind::Nack
            }
        }
    }

    /// Marks all revisions up to `revision` as answered if nothing is left to send. If a response is still
    /// unanswered, its answer will cover `revision`. Removals that are delayed because of a rejection do not count.
    pub(super) fn settle(&mut self, config: &TypeConfig, revision: u64, withholds_removals: bool) {
        let every_proxy_asks = matches!(self.ty, ResourceType::Cluster | ResourceType::Listener);
        if !self.opened && every_proxy_asks {
            return;
        }
        self.heal(config, withholds_removals || !self.sends_removals());
        let due = self.difference(config);
        let removes = !due.removals.is_empty() && !withholds_removals;
        if due.upserts_len() > 0 || removes || self.owes_answer || !self.postponed.is_empty() {
            return;
        }
        match self.in_flight.last_mut() {
            Some(sent) => sent.covers = sent.covers.max(revision),
            None => self.answered = self.answered.max(revision),
        }
    }

    /// Removes rejections of versions that are not wanted any more, once the proxy runs the wanted ones.
    fn heal(&mut self, config: &TypeConfig, withholds_removals: bool) {
        let known = &self.known;
        let is_quiet = self.in_flight.is_empty();
        self.rejected.retain(|name, refused| match config.get(name) {
            Some(wanted) if wanted.version == refused.rejection.version => true,
            Some(wanted) => !(is_quiet && known.get(name) == ProxyHas::Version(wanted.version)),
            None => !is_quiet || (known.get(name) != ProxyHas::Nothing && !withholds_removals),
        });
    }
}
