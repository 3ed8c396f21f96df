//! What happens after a NACK: which resources count as rejected, what the proxy has now, and what is sent again.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Refused, TypeState};
use crate::proxy_config::{ContentHash, VersionedResource};
use crate::session::in_flight::{Change, SentResponse};
use crate::session::known_versions::ProxyHas;
use crate::session::message::{Rejection, and_then, shorten};

/// How much of an error message is searched for names, in bytes. Envoy sends at most 4 KiB.
const SEARCHED_LEN_MAX: usize = 16 << 10;
/// How much of the end of a message that Envoy has cut is not searched, in bytes. It is longer than a name and its reason.
const CUT_END_LEN: usize = 1024;

impl TypeState {
    /// The proxy rejected a response. It keeps its old versions. Resources that caused the rejection are not sent
    /// again.
    ///
    /// An error message quotes texts of policies, so it can name any resource. A resource counts as rejected only after the
    /// proxy has rejected it alone. Those that a message names are sent again one by one, after the others.
    pub(super) fn refuse(&mut self, sent: &SentResponse, message: &str) {
        self.difference = None;
        let upserts: Vec<_> = sent.upserts().collect();
        if upserts.is_empty() {
            self.answered = self.answered.max(sent.covers);
            return;
        }
        let named = named_in(message, upserts.iter().map(|(name, _)| &***name));
        // Each resource gets its own part of a message about many.
        let message_for = |name: &str| shorten(&message[*named.get(name).filter(|_| named.len() > 1).unwrap_or(&0)..]);
        let alone = upserts.len() == 1;
        let mut blamed = 0;
        for change in &sent.changes {
            let is_named = named.contains_key(&*change.name);
            match change.after {
                ProxyHas::Nothing => {
                    self.refused_removals.insert(Arc::clone(&change.name));
                    self.restore(change, ProxyHas::UnknownVersion);
                }
                ProxyHas::Version(version) if alone || is_named && self.has_rejected(&change.name, version) => {
                    blamed += 1;
                    // A message can quote the name of a resource that the proxy has applied.
                    self.restore(change, if alone { change.before } else { ProxyHas::UnknownVersion });
                    if self.subscription.wants(&change.name) {
                        self.reject(&change.name, version, sent, message_for(&change.name));
                    }
                }
                ProxyHas::Version(version) if is_named => {
                    self.restore(change, ProxyHas::UnknownVersion);
                    self.suspects.insert(Arc::clone(&change.name), version);
                }
                // Envoy applies the valid resources of a response that it rejects.
                ProxyHas::Version(_) | ProxyHas::UnknownVersion => self.restore(change, ProxyHas::UnknownVersion),
            }
        }
        // Resources that must be sent again are not covered by later responses.
        let answered = self.answered;
        self.in_flight.iter_mut().for_each(|later| later.covers = answered);
        self.limit = if alone {
            self.limit
        } else if named.is_empty() {
            (upserts.len() / 2).max(1)
        } else {
            usize::MAX
        };
        if blamed == upserts.len() && !sent.removes() {
            self.answered = self.answered.max(sent.covers);
        }
    }

    fn has_rejected(&self, name: &str, version: ContentHash) -> bool {
        self.rejected.get(name).is_some_and(|refused| refused.rejection.version == version)
    }

    /// Whether an error message has named this version, and it was not sent alone since.
    pub(super) fn is_suspect(&self, entry: &VersionedResource) -> bool {
        self.suspects.get(&entry.resource.name) == Some(&entry.version)
    }

    fn reject(&mut self, name: &Arc<str>, version: ContentHash, sent: &SentResponse, message: Arc<str>) {
        let former = self.rejected.get(name);
        let spans = match former {
            // No revision changed it since then.
            Some(former) if former.is_retried && former.rejection.version == version => {
                Arc::clone(&former.rejection.spans)
            }
            _ => and_then(former.map_or(&[][..], |former| &former.rejection.spans), sent.span),
        };
        let again = sent.again.iter().filter(|(back, _)| back == name).map(|(_, span)| *span);
        let spans = again.fold(spans, |spans, span| and_then(&spans, span));
        let rejection = Rejection { ty: self.ty, name: Arc::clone(name), version, message, spans };
        self.rejected.insert(Arc::clone(name), Refused { rejection, is_retried: false });
    }

    /// Corrects the assumption that the proxy made a change: it has this instead.
    fn restore(&mut self, change: &Change, has: ProxyHas) {
        let mut later = self.in_flight.iter_mut().flat_map(|sent| &mut sent.changes);
        match later.find(|later| later.name == change.name) {
            Some(later) if later.before == change.after => later.before = has,
            Some(_) => {}
            None if self.known.get(&change.name) == change.after => self.known.set(&change.name, has),
            None => {}
        }
    }

    /// Sends rejected resources again, after a change that could make the proxy accept them.
    pub(in crate::session) fn retry_refused(&mut self) {
        self.retry_where(|_| true);
    }

    pub(super) fn retry_where(&mut self, may_pass: impl Fn(&Refused) -> bool) {
        for refused in self.rejected.values_mut().filter(|refused| !refused.is_retried && may_pass(refused)) {
            refused.is_retried = true;
            self.difference = None;
        }
    }
}

/// The names that an error message is about, and where it first mentions them.
///
/// Whoever names a port chooses a part of the name of a resource. So a name within another one does not count, nor one at the
/// cut end of a message, where the other one may be incomplete. Those resources are sent again.
fn named_in<'a>(message: &str, names: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, usize> {
    let searched = &message[..message.floor_char_boundary(SEARCHED_LEN_MAX)];
    let end = searched.len().saturating_sub(if message.ends_with("(truncated)") { CUT_END_LEN } else { 0 });
    let mut found: Vec<_> = names.flat_map(|name| mentions(searched, name).map(move |at| (at, name))).collect();
    found.sort_unstable_by_key(|(at, name)| (*at, Reverse(name.len())));
    let (mut named, mut free_from) = (BTreeMap::new(), 0);
    for (at, name) in found {
        if (free_from..end).contains(&at) {
            named.entry(name).or_insert(at);
            free_from = at + name.len();
        }
    }
    named
}

/// Where an error message contains exactly this name, and not a longer name that contains it.
fn mentions(message: &str, name: &str) -> impl Iterator<Item = usize> {
    let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    message.match_indices(name).map(|(at, _)| at).filter(move |&at| {
        let before = message[..at].chars().next_back();
        let mut after = message[at + name.len()..].chars();
        let (next, second) = (after.next(), after.next());
        let goes_on = next.is_some_and(is_part) || (next == Some('.') && second.is_some_and(is_part));
        !before.is_some_and(is_part) && !goes_on
    })
}
