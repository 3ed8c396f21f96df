//! The receiving side of a KDS stream. It subscribes to all kinds, and acknowledges or rejects the responses.

use std::collections::BTreeSet;

use bytes::Bytes;
use model::{Kind, registry};
use wire::kds::{DeltaDiscoveryRequest, DeltaDiscoveryResponse, ErrorDetail, Node};

use super::codec::{self, CodecError};
use super::node::NodeMetadata;
use crate::flow::{self, Direction};
use crate::link::{InboxError, KindChanges, RefusedResource, id};

/// The wildcard that subscribes to all resources of a kind.
const EVERYTHING: &str = "*";

/// Builds the requests and reads the responses of one stream.
pub(crate) struct Subscriber {
    /// The zone's name, which is the xDS node ID regardless of whether the zone or the global control plane subscribes.
    zone: String,
    direction: Direction,
    /// The kinds whose first response, which lists all resources, has arrived. Later responses contain only changes.
    complete: BTreeSet<Kind>,
}

/// Why a response ends the stream.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnreadableResponse {
    /// The response has a kind that was not subscribed to.
    #[error("received a response for {0:?} without a subscription")]
    NotAskedFor(String),
}

impl Subscriber {
    /// Creates the subscriber for a new stream from or to a zone.
    pub(crate) fn new(zone: &str, direction: Direction) -> Self {
        Self { zone: zone.to_owned(), direction, complete: BTreeSet::new() }
    }

    /// Builds the first requests, which subscribe to all kinds at once.
    pub(crate) fn subscribe(&self, own: &NodeMetadata) -> Vec<DeltaDiscoveryRequest> {
        let kinds = flow::kinds(self.direction).filter(|kind| codec::is_exchanged(*kind));
        let subscribe = |kind: Kind| DeltaDiscoveryRequest {
            node: Some(own.node(&self.zone)),
            type_url: kind.name.to_owned(),
            resource_names_subscribe: EVERYTHING.to_owned(),
            ..DeltaDiscoveryRequest::default()
        };
        kinds.map(subscribe).collect()
    }

    /// Reads a response.
    pub(crate) fn read(&self, response: DeltaDiscoveryResponse) -> Result<KindChanges, UnreadableResponse> {
        let kind = registry::by_name(&response.type_url).filter(|kind| flow::flows(*kind, self.direction));
        let kind = kind.ok_or(UnreadableResponse::NotAskedFor(response.type_url))?;
        let direction = self.direction;
        let parse = move |resource: Bytes| {
            let malformed = |error: CodecError| InboxError::Malformed { kind, cause: error.to_string() };
            let mut put = codec::decode(kind, &resource).map_err(malformed)?;
            // A zone computes the status of its resources itself.
            if let (Direction::ToZone, Ok(copy)) = (direction, &mut put.copy) {
                copy.status = None;
            }
            Ok(put)
        };
        let puts = Box::new(response.resources.into_iter().map(parse));
        let deletes = response.removed_resources.iter().map(|name| id(&codec::key(kind, name))).collect();
        Ok(KindChanges { kind, is_full: !self.complete.contains(&kind), puts, deletes })
    }

    /// Builds the ACK for a response, or a NACK if `refused` lists rejected resources.
    pub(crate) fn answer(&mut self, kind: Kind, nonce: String, refused: &[RefusedResource]) -> DeltaDiscoveryRequest {
        self.complete.insert(kind);
        let ack = DeltaDiscoveryRequest {
            node: Some(Node { id: self.zone.clone(), ..Node::default() }),
            type_url: kind.name.to_owned(),
            response_nonce: nonce,
            ..DeltaDiscoveryRequest::default()
        };
        if refused.is_empty() {
            return ack;
        }
        let reasons: Vec<_> = refused.iter().map(|refused| format!("{}: {}", refused.name, refused.reason)).collect();
        DeltaDiscoveryRequest {
            resource_names_subscribe: EVERYTHING.to_owned(),
            error_detail: Some(ErrorDetail { message: reasons.join("\n") }),
            ..ack
        }
    }
}
