//! What happens after a NACK: which resources count as rejected, what the proxy has now, and what is sent again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Refused, TypeState};
use crate::proxy_config::{ContentHash, ResourceType};
use crate::session::in_flight::{Change, SentResponse};
use crate::session::known_versions::ProxyHas;
use crate::session::message::{Rejection, and_then, shorten};

/// How much of an error message is searched for names, in bytes. Envoy sends at most 4 KiB.
const SEARCHED_LEN_MAX: usize = 16 << 10;

impl TypeState {
    /// The proxy rejected a response. It keeps its old versions. Resources that caused the rejection are not sent
    /// again.
    ///
    /// An error message quotes texts of policies, so it can name any resource. A version counts as rejected only after the
    /// proxy has rejected it alone, or if the message starts with the name of the cluster.
    ///
    /// Envoy stores a cluster before it checks its load balancer. After such a rejection it acknowledges the same version as
    /// unmodified, without running it. So sending it again proves nothing, and the former version must be sent to replace it.
    /// It stores filters in the same way.
    pub(super) fn refuse(&mut self, sent: &SentResponse, message: &str) {
        self.difference = None;
        let upserts: Vec<_> = sent.upserts().collect();
        if upserts.is_empty() {
            self.answered = self.answered.max(sent.covers);
            return;
        }
        let named = named_in(message, upserts.iter().map(|(name, _)| &***name));
        let alone = upserts.len() == 1;
        let first = first_cluster_in(message, &named);
        let keeps_former = alone && !matches!(self.ty, ResourceType::Cluster | ResourceType::ExtensionConfig);
        let mut suspected = Vec::new();
        let mut others = Vec::new();
        for change in &sent.changes {
            // Envoy applies the valid resources of a response that it rejects.
            self.restore(
                change,
                if keeps_former && change.after != ProxyHas::Nothing {
                    change.before
                } else {
                    ProxyHas::UnknownVersion
                },
            );
            let ProxyHas::Version(version) = change.after else {
                self.refused_removals.insert(Arc::clone(&change.name));
                continue;
            };
            let is_named = named.contains(&*change.name);
            let former = self.rejected.get(&change.name).map(|refused| &refused.rejection);
            let again =
                former.filter(|former| is_named && former.version == version).map(|former| Arc::clone(&former.message));
            match if alone || first == Some(&*change.name) { Some(shorten(message)) } else { again } {
                Some(message) if self.subscription.wants(&change.name) => {
                    self.reject(&change.name, version, sent, message)
                }
                Some(_) => {}
                None if is_named => suspected.push((&change.name, version)),
                None => others.push((&change.name, version)),
            }
        }
        // Envoy names no filter or routes. A policy mostly makes all of them invalid, so one is tried alone.
        if suspected.is_empty() && matches!(self.ty, ResourceType::Route | ResourceType::ExtensionConfig) {
            suspected.extend(others.pop());
        }
        self.suspects.add(&suspected, &others);
        // Resources that must be sent again are not covered by later responses.
        let answered = self.answered;
        self.in_flight.iter_mut().for_each(|later| later.covers = answered);
        if suspected.is_empty() && others.is_empty() && !sent.removes() {
            self.answered = self.answered.max(sent.covers);
        }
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

    /// The same for listeners whose address the machine has refused.
    pub(in crate::session) fn retry_addresses(&mut self) {
        self.retry_where(|refused| refused.rejection.is_about_address());
    }

    pub(super) fn retry_where(&mut self, may_pass: impl Fn(&Refused) -> bool) {
        for refused in self.rejected.values_mut().filter(|refused| !refused.is_retried && may_pass(refused)) {
            refused.is_retried = true;
            self.difference = None;
        }
    }
}

/// The cluster that an error message starts with. No text of a policy comes before it.
fn first_cluster_in<'a>(message: &str, names: &BTreeSet<&'a str>) -> Option<&'a str> {
    let list = message.strip_prefix("Error adding/updating cluster(s) ")?;
    let mut matches = names.iter().filter(|name| list.strip_prefix(**name).is_some_and(|rest| rest.starts_with(": ")));
    matches.next().copied().filter(|_| matches.next().is_none())
}

/// The names that an error message mentions. They are only hints.
fn named_in<'a>(message: &str, names: impl Iterator<Item = &'a str>) -> BTreeSet<&'a str> {
    let searched = &message[..message.floor_char_boundary(SEARCHED_LEN_MAX)];
    names.filter(|name| mentions(searched, name)).collect()
}

/// Whether an error message contains exactly this name, and not a longer name that contains it.
fn mentions(message: &str, name: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    message.match_indices(name).any(|(at, _)| {
        let before = message[..at].chars().next_back();
        let mut after = message[at + name.len()..].chars();
        let next = after.next();
        let second = after.next();
        let goes_on = next.is_some_and(is_part) || (next == Some('.') && second.is_some_and(is_part));
        !before.is_some_and(is_part) && !goes_on
    })
}
