//! What the next response of a type contains: the difference between the configuration and what the proxy has.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::TypeState;
use crate::names::{PASSTHROUGH_OUTBOUND, controls_access};
use crate::proxy_config::{ResourceType, TypeConfig, VersionedResource};
use crate::session::addresses::GivenUp;
use crate::session::in_flight::{Change, SentResponse};
use crate::session::known_versions::ProxyHas;
use crate::session::message::{Nonce, RevisionRange};

/// Maximum number of clusters that one response replaces. Envoy keeps both versions until the new one is warm,
/// so replacing all clusters at once would nearly double its memory.
const REPLACED_CLUSTERS_MAX: usize = 128;

/// The part of the difference that a response contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::session) enum Part {
    /// New and changed resources.
    Additions,
    /// Removals.
    Removals,
    /// Both.
    All,
}

/// The changes that the proxy still needs.
#[derive(Clone, Debug, Default)]
pub(in crate::session) struct Difference {
    /// New and changed resources.
    pub(in crate::session) upserts: Vec<VersionedResource>,
    /// Resources that are gone.
    pub(in crate::session) removals: Vec<Arc<str>>,
}

impl TypeState {
    /// The difference between `config` and what the proxy has or will have.
    pub(in crate::session) fn difference(&mut self, config: &TypeConfig) -> &Difference {
        if self.difference.is_none() {
            self.difference = Some(self.compare(config));
        }
        self.difference.get_or_insert_default()
    }

    fn compare(&self, config: &TypeConfig) -> Difference {
        if !self.opened {
            return Difference::default();
        }
        let (mut upserts, mut removals) = (Vec::new(), Vec::new());
        let mut get = config.get_in_order();
        for (name, has) in self.known.differences() {
            let held_back = self.rejected.get(name).filter(|refused| !refused.is_retried);
            let is_held_back =
                |entry: &VersionedResource| held_back.is_some_and(|r| r.rejection.version == entry.version);
            match get(name) {
                Some(entry) if self.subscription.wants(name) && !is_held_back(entry) => {
                    upserts.push(entry.clone());
                }
                None if *has != ProxyHas::Nothing => removals.push(Arc::clone(name)),
                Some(_) | None => {}
            }
        }
        Difference { upserts, removals }
    }

    /// Whether there is something to add, or a request to answer.
    pub(in crate::session) fn has_additions(&mut self, config: &TypeConfig) -> bool {
        self.owes_answer || self.has_upserts(config)
    }

    /// Whether there is something to add.
    pub(in crate::session) fn has_upserts(&mut self, config: &TypeConfig) -> bool {
        !self.difference(config).upserts.is_empty()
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
        let is_partial = self.ty == ResourceType::Cluster && part != Part::Removals && self.keep_one_batch(config);
        let mut sent = if self.refused_removals.is_empty() {
            self.take_due(config, part)
        } else {
            // Removals first: added resources may need their addresses.
            self.difference = None;
            let removals: Vec<_> = std::mem::take(&mut self.refused_removals).into_iter().collect();
            removals.iter().for_each(|name| self.known.set(name, ProxyHas::Nothing));
            Difference { upserts: Vec::new(), removals }
        };
        let upserts = sent.upserts.iter().map(|e| (&e.resource.name, ProxyHas::Version(e.version)));
        let changes = upserts.chain(sent.removals.iter().map(|name| (name, ProxyHas::Nothing)));
        let changes = changes.map(|(name, after)| {
            let before = self.known.get(name);
            self.known.set(name, after);
            Change { name: Arc::clone(name), before, after }
        });
        let changes: Vec<_> = changes.collect();
        if self.ty == ResourceType::Listener && !sent.removals.is_empty() {
            successors_first(&mut sent.upserts, &changes);
        }
        let mut response = SentResponse::new(nonce, self.unanswered(revision), changes);
        if is_partial {
            self.difference = None;
            response.is_batch = !self.in_flight.has_warming_batch();
        }
        self.in_flight.push(response);
        sent
    }

    fn take_due(&mut self, config: &TypeConfig, part: Part) -> Difference {
        let displaced = if self.ty == ResourceType::Listener { self.displaced(config) } else { BTreeSet::new() };
        self.difference(config);
        let due = self.difference.get_or_insert_default();
        let mut sent = Difference::default();
        if part != Part::Removals {
            self.owes_answer = false;
            sent.upserts = self.suspects.take_next(&mut due.upserts);
        }
        if part != Part::Additions {
            self.tells_missing = false;
            sent.removals = std::mem::take(&mut due.removals);
        }
        if self.ty == ResourceType::Listener {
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

    /// Whether all clusters to send are replacements that wait for the previous batch.
    pub(in crate::session) fn waits_for_batch(&mut self, config: &TypeConfig) -> bool {
        if self.owes_answer || !self.in_flight.has_warming_batch() {
            return false;
        }
        self.difference(config);
        self.difference
            .iter()
            .flat_map(|due| &due.upserts)
            .all(|e| self.known.get(&e.resource.name) != ProxyHas::Nothing)
    }

    /// Keeps all new clusters in the difference, and at most one batch of replacements. Returns whether it left any out.
    fn keep_one_batch(&mut self, config: &TypeConfig) -> bool {
        let all = self.difference(config).upserts.len();
        let mut slots = 0..if self.in_flight.has_warming_batch() { 0 } else { REPLACED_CLUSTERS_MAX };
        let due = &mut self.difference.get_or_insert_default().upserts;
        due.retain(|cluster| self.known.get(&cluster.resource.name) == ProxyHas::Nothing || slots.next().is_some());
        due.len() < all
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
        let given_up = GivenUp::find(&self.known, config);
        self.retry_where(|refused| given_up.is_free_for(refused.rejection.version));
        given_up.displaced_by(&self.difference(config).upserts)
    }
}

/// Envoy removes listeners first, and then adds the others in their order. Meanwhile calls to an address without a listener take the
/// passthrough, so those that take over an address do not wait for hundreds of others.
fn successors_first(upserts: &mut [VersionedResource], changes: &[Change]) {
    let freed = changes.iter().filter_map(|change| match (change.before, change.after) {
        (ProxyHas::Version(former), ProxyHas::Nothing) => Some(former.address_mark()),
        _ => None,
    });
    let freed: BTreeSet<_> = freed.collect();
    upserts.sort_by_key(|listener| !freed.contains(&listener.version.address_mark()));
}
