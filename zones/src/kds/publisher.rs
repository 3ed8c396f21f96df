//! The side of a stream that has the resources: what is sent when, after the rules of delta xDS.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use model::kinds::references::REFERRING_KINDS;
use model::registry::SECRET;
use model::{Key, Kind, registry};
use prost::Message;
use store::Snapshot;
use wire::kds::{ControlPlane, DeltaDiscoveryRequest, DeltaDiscoveryResponse};

use super::view::{Difference, View};
use super::{codec, first_response};
use crate::flow::{self, Direction, ResourceCopy};
use crate::link::Receiver;

/// About how many bytes a response has. The first one of a kind can be longer: what it does not name is deleted by
/// the receiver.
const RESPONSE_BYTES: usize = 1024 * 1024;

/// What was sent on a stream, and what is to be sent.
pub(crate) struct Publisher {
    /// Name of this control plane on the stream.
    identifier: String,
    direction: Direction,
    /// The longest message that the receiver is expected to take.
    message_len_max: usize,
    view: View,
    exchanges: BTreeMap<Kind, Exchange>,
}

/// What was sent of one kind.
struct Exchange {
    /// What the receiver has when it has taken everything that was sent, and `rest`.
    sent: View,
    /// Too much for one response.
    rest: VecDeque<Bytes>,
    /// What is still to be removed.
    removed: BTreeSet<Key>,
    /// The nonce of a response that was not answered. The next one waits for that.
    unanswered: Option<String>,
}

/// An answer of the receiver.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Answered {
    pub(crate) kind: Kind,
    /// Why it did not take a part of the response.
    pub(crate) refused: Option<String>,
}

/// A request that the protocol does not allow.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnexpectedRequest {
    /// Everything would be sent again and again.
    #[error("{0} was subscribed twice on one stream")]
    SubscribedTwice(Kind),
}

/// What a request says of an earlier response, and the next responses.
type Answer = (Option<Answered>, Vec<DeltaDiscoveryResponse>);

impl Publisher {
    /// A new stream. `state` must be up to date: the receiver deletes what it does not have.
    pub(crate) fn new(identifier: &str, receiver: Receiver, state: Snapshot, message_len_max: usize) -> Self {
        let direction = match receiver {
            Receiver::Zone(_) => Direction::ToZone,
            Receiver::Global(_) => Direction::ToGlobal,
        };
        Self {
            identifier: identifier.to_owned(),
            direction,
            message_len_max,
            view: View::new(state, receiver),
            exchanges: BTreeMap::new(),
        }
    }

    /// Takes a request. A kind that is not known here gets no response: an empty one would make the receiver delete
    /// what it has.
    pub(crate) fn request(&mut self, request: DeltaDiscoveryRequest) -> Result<Answer, UnexpectedRequest> {
        let kind = registry::by_name(&request.type_url).filter(|kind| flow::flows(*kind, self.direction));
        let Some(kind) = kind else {
            tracing::debug!(kind = request.type_url, "a subscription to something that is not sent");
            return Ok((None, Vec::new()));
        };
        let exchange = self.exchanges.get_mut(&kind);
        if request.response_nonce.is_empty() {
            if exchange.is_some() {
                return Err(UnexpectedRequest::SubscribedTwice(kind));
            }
            return Ok((None, vec![self.subscribe(kind)]));
        }
        let answered = exchange.filter(|exchange| exchange.unanswered.as_ref() == Some(&request.response_nonce));
        let Some(exchange) = answered else { return Ok((None, Vec::new())) };
        exchange.unanswered = None;
        let answered = Answered { kind, refused: request.error_detail.map(|error| error.message) };
        Ok((Some(answered), self.ready()))
    }

    /// The store has changed: gives what can be sent at once.
    pub(crate) fn advance(&mut self, state: Snapshot) -> Vec<DeltaDiscoveryResponse> {
        let started = std::time::Instant::now();
        self.view = self.view.at(state);
        let ready = self.ready();
        self.view.receiver.record_generation(started, !ready.is_empty());
        for (kind, exchange) in &mut self.exchanges {
            exchange.sent.shrink_if_old(*kind, &self.view);
        }
        ready
    }

    /// What can be sent now.
    fn ready(&mut self) -> Vec<DeltaDiscoveryResponse> {
        let others = self.exchanges.keys().copied().filter(|kind| *kind != SECRET);
        let kinds: Vec<_> = [SECRET].into_iter().chain(others).chain([SECRET]).collect();
        kinds.into_iter().filter_map(|kind| self.next(kind)).collect()
    }

    /// Whether something of a kind was not sent yet. Secrets that nobody needs any more do not count.
    fn is_behind(&self, kind: Kind) -> bool {
        let Some(exchange) = self.exchanges.get(&kind) else { return false };
        let Difference { changed, removed } = self.view.since(&exchange.sent, kind);
        let has_removed = !removed.is_empty() || !exchange.removed.is_empty();
        !exchange.rest.is_empty() || !changed.is_empty() || has_removed && kind != SECRET
    }

    fn subscribe(&mut self, kind: Kind) -> DeltaDiscoveryResponse {
        let all = self.view.all(kind).filter_map(|(original, copy)| Some((original, encode(&copy)?))).collect();
        let (resources, rest) = first_response::split(all, self.direction, self.message_len_max);
        let bytes: usize = resources.iter().chain(&rest).map(Bytes::len).sum();
        if bytes > self.message_len_max || !rest.is_empty() {
            tracing::warn!(
                %kind, bytes, sent_later = rest.len(), "these resources are too long for one message. The receiver refuses it, \
                or lacks those that are sent later for a moment: raise multizone.zone.kds.maxMsgSize in zones and \
                multizone.global.kds.maxMsgSize on the global control plane"
            );
        }
        let exchange = Exchange { sent: self.view.as_sent(), rest, removed: BTreeSet::new(), unanswered: None };
        self.exchanges.insert(kind, exchange);
        self.respond(kind, resources, BTreeSet::new())
    }

    /// The next response of a kind; `None` when there is nothing to send, or not yet.
    fn next(&mut self, kind: Kind) -> Option<DeltaDiscoveryResponse> {
        // Secrets come before the resources that refer to them, and go after them.
        let must_wait = REFERRING_KINDS.contains(&kind) && self.is_behind(SECRET);
        let exchange = self.exchanges.get_mut(&kind).filter(|exchange| exchange.unanswered.is_none() && !must_wait)?;
        if exchange.rest.is_empty() {
            let Difference { changed, removed } = self.view.since(&exchange.sent, kind);
            exchange.sent = self.view.as_sent();
            for copy in &changed {
                exchange.removed.remove(&copy.key);
            }
            exchange.removed.extend(removed);
            exchange.rest = changed.iter().filter_map(encode).collect();
        }
        // This can compare all resources of a kind, so it is asked only if it matters.
        let removes_secrets = kind == SECRET && !exchange.removed.is_empty();
        let are_in_use = removes_secrets && REFERRING_KINDS.into_iter().any(|kind| self.is_behind(kind));
        let exchange = self.exchanges.get_mut(&kind)?;
        let removed = if are_in_use { BTreeSet::new() } else { std::mem::take(&mut exchange.removed) };
        if exchange.rest.is_empty() && removed.is_empty() {
            return None;
        }
        let mut bytes = 0;
        let mut fits = |resource: &Bytes| {
            bytes += resource.len();
            bytes <= RESPONSE_BYTES
        };
        let count = exchange.rest.iter().take_while(|resource| fits(resource)).count().max(1);
        let resources = exchange.rest.drain(..count.min(exchange.rest.len())).collect();
        Some(self.respond(kind, resources, removed))
    }

    fn respond(&mut self, kind: Kind, resources: Vec<Bytes>, removed: BTreeSet<Key>) -> DeltaDiscoveryResponse {
        // Who could guess it could acknowledge responses without reading them, and they would gather.
        let nonce = rand::random::<u64>().to_string();
        if let Some(exchange) = self.exchanges.get_mut(&kind) {
            exchange.unanswered = Some(nonce.clone());
        }
        DeltaDiscoveryResponse {
            type_url: kind.name.to_owned(),
            nonce,
            resources,
            removed_resources: removed.iter().map(codec::name).collect(),
            control_plane: Some(ControlPlane { identifier: self.identifier.clone() }),
        }
    }
}

/// Encodes a resource. One that cannot be encoded keeps no other back.
fn encode(copy: &ResourceCopy) -> Option<Bytes> {
    let encoded = codec::encode(copy)
        .inspect_err(|error| tracing::error!(resource = %copy.key, %error, "a resource cannot be sent by KDS"));
    Some(encoded.ok()?.encode_to_vec().into())
}
