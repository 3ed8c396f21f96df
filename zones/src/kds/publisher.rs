//! The sending side of a KDS stream. It decides which resources are sent when, by the rules of delta xDS.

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

/// The target size of a response in bytes. The first response of a kind may be larger, because the receiver deletes every
/// resource that is missing from the first response.
const RESPONSE_BYTES: usize = 1024 * 1024;

/// Tracks which resources were sent on one stream, and builds the next responses.
pub(crate) struct Publisher {
    /// Name of this control plane on the stream.
    identifier: String,
    direction: Direction,
    /// The maximum size in bytes of a message that the receiver is expected to accept.
    message_len_max: usize,
    view: View,
    exchanges: BTreeMap<Kind, Exchange>,
}

/// The state of the stream for one kind.
struct Exchange {
    /// The view that the receiver will have after it has stored both the responses sent so far and the resources in `rest`.
    sent: View,
    /// The encoded resources that did not fit into the previous response.
    rest: VecDeque<Bytes>,
    /// The deletions that have not been sent yet.
    removed: BTreeSet<Key>,
    /// The nonce of the response that awaits an ACK or NACK. The next response of this kind is held back until then.
    unanswered: Option<String>,
}

/// The receiver's ACK or NACK of a response.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Answered {
    pub(crate) kind: Kind,
    /// Why the receiver rejected a part of the response; `None` for an ACK.
    pub(crate) refused: Option<String>,
}

/// A request that the protocol does not allow.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnexpectedRequest {
    /// The receiver subscribed to the same kind twice. This is rejected because each subscription would resend all resources.
    #[error("received a second subscription to {0} on the same stream")]
    SubscribedTwice(Kind),
}

/// The ACK or NACK in a request, if any, and the responses that can now be sent.
type Answer = (Option<Answered>, Vec<DeltaDiscoveryResponse>);

impl Publisher {
    /// Creates the publisher for a new stream. `state` must be up to date, because the receiver deletes its copies of all
    /// resources that are missing from `state`.
    pub(crate) fn new(identifier: &str, receiver: Receiver, state: Snapshot, message_len_max: usize) -> Self {
        let direction = match receiver {
            Receiver::Zone(_) => Direction::ToZone,
            Receiver::Global(_) => Direction::ToGlobal,
        };
        Self {
            identifier: identifier.to_owned(),
            direction,
            message_len_max,
            view: View::new(state.in_effect().into(), receiver),
            exchanges: BTreeMap::new(),
        }
    }

    /// Handles a subscription, ACK or NACK. A subscription to an unknown kind gets no response, because an empty response would
    /// make the receiver delete its resources of that kind.
    pub(crate) fn request(&mut self, request: DeltaDiscoveryRequest) -> Result<Answer, UnexpectedRequest> {
        let kind = registry::by_name(&request.type_url).filter(|kind| flow::flows(*kind, self.direction));
        let Some(kind) = kind else {
            tracing::debug!(kind = request.type_url, "ignored a subscription to a kind that is not sent");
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

    /// Moves to a newer state of the store, and returns the responses that can be sent immediately.
    pub(crate) fn advance(&mut self, state: Snapshot) -> Vec<DeltaDiscoveryResponse> {
        let started = tokio::time::Instant::now();
        self.view = self.view.at(state.in_effect().into());
        let ready = self.ready();
        self.view.receiver.record_generation(started, !ready.is_empty());
        for (kind, exchange) in &mut self.exchanges {
            exchange.sent.shrink_if_old(*kind, &self.view);
        }
        ready
    }

    /// Builds the responses that can be sent now. Secrets are processed twice: before all other kinds to send additions, and
    /// after all other kinds to send deletions.
    fn ready(&mut self) -> Vec<DeltaDiscoveryResponse> {
        let others = self.exchanges.keys().copied().filter(|kind| *kind != SECRET);
        let kinds: Vec<_> = [SECRET].into_iter().chain(others).chain([SECRET]).collect();
        kinds.into_iter().filter_map(|kind| self.next(kind)).collect()
    }

    /// Whether this kind has unsent changes. Pending deletions of Secrets do not count.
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
                %kind, bytes, sent_later = rest.len(), "the resources of this kind do not fit into one message. The receiver \
                will reject the message, or briefly lack the resources that are sent later: raise \
                multizone.zone.kds.maxMsgSize in zones and multizone.global.kds.maxMsgSize on the global control plane"
            );
        }
        let exchange = Exchange { sent: self.view.as_sent(), rest, removed: BTreeSet::new(), unanswered: None };
        self.exchanges.insert(kind, exchange);
        self.respond(kind, resources, BTreeSet::new())
    }

    /// Builds the next response of a kind; `None` if there is nothing to send, or if the response must wait.
    fn next(&mut self, kind: Kind) -> Option<DeltaDiscoveryResponse> {
        // Secrets are sent before the resources that refer to them, and deleted after them.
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
        // `is_behind` may compare all resources of a kind, so it is called only when Secrets are to be deleted.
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
        // The nonce is random. With predictable nonces, a receiver could acknowledge responses without reading them, and the
        // unread responses would pile up in the send queue.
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

/// Encodes a resource. A failure is logged and the resource is skipped, so that it does not block the others.
fn encode(copy: &ResourceCopy) -> Option<Bytes> {
    let encoded = codec::encode(copy).inspect_err(
        |error| tracing::error!(resource = %copy.key, %error, "skipped a resource that cannot be encoded for KDS"),
    );
    Some(encoded.ok()?.encode_to_vec().into())
}
