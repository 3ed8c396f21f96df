//! What the next response of a type contains: the difference between the configuration and what the proxy has.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::TypeState;
use crate::names::{PASSTHROUGH_OUTBOUND, controls_access, has_permissions};
use crate::proxy_config::{ProxyResource, ResourceType, TypeConfig, VersionedResource};
use crate::session::addresses::GivenUp;
use crate::session::due::Due;
use crate::session::in_flight::{Change, SentResponse};
use crate::session::known_versions::ProxyHas;
use crate::session::message::{Nonce, RevisionRange};

/// The part of the difference that a response contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::session) enum Part {
    /// New and changed resources.
    Additions,
    /// Removals.
    Removals,
    /// Both.
    All,
    /// Only [`Due::permissions`].
    Permissions,
}

/// The changes in one response.
#[derive(Clone, Debug, Default)]
pub(in crate::session) struct Difference {
    /// New and changed resources.
    pub(in crate::session) upserts: Vec<VersionedResource>,
    /// Resources that are gone.
    pub(in crate::session) removals: Vec<Arc<str>>,
}

impl TypeState {
    /// The difference between `config` and what the proxy has or will have.
    pub(in crate::session) fn difference(&mut self, config: &TypeConfig) -> &Due {
        if self.difference.is_none() {
            self.difference = Some(self.compare(config));
        }
        self.difference.get_or_insert_default()
    }

    fn compare(&self, config: &TypeConfig) -> Due {
        let mut due = Due::default();
        if !self.opened {
            return due;
        }
        let mut get = config.get_in_order();
        for (name, has) in self.known.differences() {
            let held_back = self.rejected.get(name).filter(|refused| !refused.is_retried);
            let is_held_back =
                |entry: ProxyResource<'_>| held_back.is_some_and(|r| r.rejection.version == entry.version);
            match get(name) {
                // Without a known version, a cluster may warm until it gets the resource.
                Some(_) if matches!(has, ProxyHas::Version(_)) && self.postponed.contains(name) => {}
                Some(entry) if self.subscription.wants(name) && !is_held_back(entry) => {
                    due.add(self.ty, entry.versioned(), *has);
                }
                None if self.retained.contains_key(name) || !self.sends_removals() => {}
                None if *has != ProxyHas::Nothing => due.removals.push(Arc::clone(name)),
                Some(_) | None => {}
            }
        }
        if let Some(name) = &self.last_replaced {
            due.continue_after(name);
        }
        due
    }

    /// Whether there is something to add, or a request to answer.
    pub(in crate::session) fn has_additions(&mut self, config: &TypeConfig) -> bool {
        self.owes_answer || self.has_upserts(config)
    }

    /// Whether there is something to add.
    pub(in crate::session) fn has_upserts(&mut self, config: &TypeConfig) -> bool {
        self.difference(config).upserts_len() > 0
    }

    /// Whether there is something to remove.
    pub(in crate::session) fn has_removals(&mut self, config: &TypeConfig) -> bool {
        !self.difference(config).removals.is_empty()
    }

    /// Whether there is anything to send.
    pub(in crate::session) fn is_due(&mut self, config: &TypeConfig) -> bool {
        self.has_additions(config) || self.has_removals(config)
    }

    /// The revisions that the proxy has not answered yet, up to this one. The range is empty for changes without a
    /// new revision, such as a renewed certificate.
    fn unanswered(&self, upto: u64) -> RevisionRange {
        RevisionRange { after: self.answered, upto: upto.max(self.answered) }
    }

    /// Takes the content of the next response.
    pub(in crate::session) fn send(
        &mut self,
        config: &TypeConfig,
        part: Part,
        nonce: Nonce,
        revision: u64,
    ) -> Difference {
        let mut sent = if self.refused_removals.is_empty() {
            self.take_due(config, part)
        } else {
            // Removals first: added resources may need their addresses.
            self.difference = None;
            let removals: Vec<_> = std::mem::take(&mut self.refused_removals).into_iter().collect();
            removals.iter().for_each(|name| self.known.set(name, ProxyHas::Nothing));
            Difference { upserts: Vec::new(), removals }
        };
        let mut changes = Vec::with_capacity(sent.upserts.len() + sent.removals.len());
        for entry in &sent.upserts {
            let name = Arc::clone(&entry.resource.name);
            changes.push(Change { before: self.known.catch_up(&name), name, after: ProxyHas::Version(entry.version) });
        }
        for name in &sent.removals {
            changes.push(Change { name: Arc::clone(name), before: self.known.get(name), after: ProxyHas::Nothing });
            self.known.set(name, ProxyHas::Nothing);
        }
        if self.ty == ResourceType::Listener {
            urgent_first(&mut sent.upserts, &changes);
        }
        let mut response = SentResponse::new(nonce, self.unanswered(revision), changes);
        response.is_batch = self.ty == ResourceType::Cluster
            && !sent.upserts.is_empty()
            && self.last_replaced.is_some()
            && !self.in_flight.has_warming_batch();
        self.in_flight.push(response);
        sent
    }

    fn take_due(&mut self, config: &TypeConfig, part: Part) -> Difference {
        let moves_listeners = self.ty == ResourceType::Listener && part != Part::Permissions;
        let displaced = if moves_listeners { self.displaced(config) } else { BTreeSet::new() };
        let mut due = self.difference.take().unwrap_or_else(|| self.compare(config));
        let mut sent = Difference::default();
        let mut upserts = Vec::new();
        if part != Part::Removals {
            self.owes_answer = false;
            upserts = self.take_upserts(&mut due, part);
            sent.upserts = self.suspects.take_next(&mut upserts);
        }
        if matches!(part, Part::Removals | Part::All) {
            self.tells_missing = false;
            sent.removals = std::mem::take(&mut due.removals);
        }
        // What the search for invalid resources has left out is found by the next comparison.
        self.difference = upserts.is_empty().then_some(due);
        if moves_listeners {
            self.delay_removals(&mut sent);
        }
        if !displaced.is_empty() {
            sent.upserts.retain(|entry| !displaced.contains(&entry.resource.name));
            sent.removals.extend(displaced);
            sent.removals.sort();
            self.difference = None;
        }
        sent
    }

    /// Takes the new and changed resources that need not wait for a batch, ordered by name.
    fn take_upserts(&mut self, due: &mut Due, part: Part) -> Vec<VersionedResource> {
        if part == Part::Permissions {
            return std::mem::take(&mut due.permissions);
        }
        let mut upserts = std::mem::take(&mut due.others);
        if !self.in_flight.has_warming_batch() {
            let batch = due.take_batch();
            let last = batch.last().filter(|_| !due.replacements.is_empty());
            self.last_replaced = last.map(|entry| Arc::clone(&entry.resource.name));
            upserts.extend(batch);
        }
        upserts.extend(std::mem::take(&mut due.permissions));
        upserts.sort_by(|a, b| a.resource.name.cmp(&b.resource.name));
        upserts
    }

    /// The number of new and changed resources that do not wait for a batch of clusters to warm.
    pub(in crate::session) fn sendable_len(&mut self, config: &TypeConfig) -> usize {
        let waits = self.in_flight.has_warming_batch();
        let due = self.difference(config);
        due.upserts_len() - if waits { due.replacements.len() } else { 0 }
    }

    /// Whether all clusters to send are replacements that wait for the previous batch.
    pub(in crate::session) fn waits_for_batch(&mut self, config: &TypeConfig) -> bool {
        !self.owes_answer && self.in_flight.has_warming_batch() && self.sendable_len(config) == 0
    }

    /// Whether the proxy has some version of each resource, or nothing waits for those that it lacks.
    pub(in crate::session) fn lacks_none(&mut self, config: &TypeConfig) -> bool {
        self.opened && !self.difference(config).may_bring_new() && !self.in_flight.is_waited_for_new()
    }

    /// Calls to a removed listener go to the passthrough, whose new version may close them. Envoy removes first, so such removals wait for
    /// the next response, unless their address is needed.
    fn delay_removals(&mut self, sent: &mut Difference) {
        let have_waited = std::mem::take(&mut self.delayed_removals);
        if sent.removals.is_empty() || !sent.upserts.iter().any(|e| e.resource.name.starts_with(PASSTHROUGH_OUTBOUND)) {
            return;
        }
        let needed: BTreeSet<_> = sent.upserts.iter().map(|entry| entry.version.address_mark()).collect();
        let can_wait = |name: &mut Arc<str>| {
            let is_free =
                matches!(self.known.get(name), ProxyHas::Version(has) if !needed.contains(&has.address_mark()));
            is_free && !controls_access(name) && !have_waited.contains(name)
        };
        self.delayed_removals = sent.removals.extract_if(.., can_wait).collect();
        self.difference = None;
    }

    /// Listeners that must be removed because others take over their addresses; they are added again at their new
    /// addresses. Rejected listeners whose address is free now are sent again.
    fn displaced(&mut self, config: &TypeConfig) -> BTreeSet<Arc<str>> {
        let due = self.difference(config);
        if due.others.is_empty() && self.rejected.is_empty() {
            return BTreeSet::new();
        }
        let given_up = GivenUp::find(&self.known, config);
        self.retry_where(|refused| given_up.is_free_for(refused.rejection.version));
        given_up.displaced_by(&self.difference(config).others)
    }
}

/// Envoy removes listeners first, and then adds the others in their order. Meanwhile calls to an address without a listener take the
/// passthrough, so those that take over an address do not wait for hundreds of others. Permissions come next.
fn urgent_first(upserts: &mut [VersionedResource], changes: &[Change]) {
    let freed = changes.iter().filter_map(|change| match (change.before, change.after) {
        (ProxyHas::Version(former), ProxyHas::Nothing) => Some(former.address_mark()),
        _ => None,
    });
    let freed: BTreeSet<_> = freed.collect();
    upserts.sort_by_key(|e| (!freed.contains(&e.version.address_mark()), !has_permissions(&e.resource.name)));
}
