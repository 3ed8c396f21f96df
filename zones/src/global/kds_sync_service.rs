//! The KDS service through which zones that run Kuma exchange resources with this control plane.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use model::kinds::zone_insight::{KdsStream, KdsStreams, ZoneInsight};
use model::registry::peer_schema::PeerSchema;
use prost::Message;
use server::limits::Client;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Response, Status, Streaming};
use tracing::Instrument;
use wire::kds::kds_sync_service_server::{KdsSyncService, KdsSyncServiceServer};
use wire::kds::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};

use super::admission::{ZoneAuthentication, ZoneCredential, ZoneRefused, caller};
use super::context::GlobalContext;
use super::insight::{self, OpenEntry};
use super::kds_zone::{KdsZone, replace_refused};
use super::subscription::{build_stream_entry, check_introduction};
use crate::flow::{Direction, SigningKeys, ZonePeer};
use crate::kds::{
    self, Answered, HASH_SUFFIX, MULTI_ZONE_GENERATORS, NodeMetadata, PRODUCER_POLICIES, Publisher, QUEUE_LEN_MAX,
    StreamEnd, Subscriber,
};
use crate::link::{Inbox, Receiver};

/// The identifier of a global control plane in KDS responses.
const IDENTIFIER: &str = "global";

pub(super) fn service(context: Arc<GlobalContext>) -> KdsSyncServiceServer<impl KdsSyncService> {
    let message_len_max = context.settings.message_len_max;
    KdsSyncServiceServer::new(SyncService { context })
        .max_decoding_message_size(message_len_max)
        .accept_compressed(CompressionEncoding::Gzip)
        .send_compressed(CompressionEncoding::Gzip)
}

struct SyncService {
    context: Arc<GlobalContext>,
}

/// Returns the credential of the zone that makes a KDS call. Rejects the call if the zone's Kuma release is too old, or if a
/// zone with the same name is already connected by the link protocol.
pub(super) fn admit_kuma_zone<T>(context: &GlobalContext, request: &Request<T>) -> Result<ZoneCredential, Status> {
    let credential = caller(request)?;
    if !has_feature(request.metadata(), HASH_SUFFIX) {
        return Err(context.refuse(ZoneRefused::TooOld { zone: credential.zone }));
    }
    // A zone that uses the link protocol makes no KDS calls, so this call comes from a different zone with the same name.
    if context.connected.is_linked(&credential.zone) {
        return Err(context.refuse_name(&credential.zone));
    }
    Ok(credential)
}

fn has_feature(headers: &MetadataMap, feature: &str) -> bool {
    headers.get_all("features").iter().any(|value| value == feature)
}

/// The gRPC status with which to close a stream; `None` if the zone has closed it.
fn status(end: &StreamEnd) -> Option<Status> {
    match end {
        // A message of the zone is too long, before or after decompression.
        StreamEnd::Broken(why) if matches!(why.code(), Code::OutOfRange | Code::ResourceExhausted) => {
            Some(Status::out_of_range(format!("{}, see multizone.global.kds.maxMsgSize", why.message())))
        }
        StreamEnd::Closed | StreamEnd::Broken(_) => None,
        StreamEnd::Stopped => Some(Status::unavailable(end.to_string())),
        StreamEnd::Inbox(_) => Some(Status::aborted(end.to_string())),
        StreamEnd::Unreadable(_) | StreamEnd::Unexpected(_) | StreamEnd::LongNonce => {
            Some(Status::invalid_argument(end.to_string()))
        }
        StreamEnd::Unread => Some(Status::resource_exhausted(end.to_string())),
    }
}

#[tonic::async_trait]
impl KdsSyncService for SyncService {
    type GlobalToZoneSyncStream = BoxStream<'static, Result<DeltaDiscoveryResponse, Status>>;
    type ZoneToGlobalSyncStream = BoxStream<'static, Result<DeltaDiscoveryRequest, Status>>;

    async fn global_to_zone_sync(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::GlobalToZoneSyncStream>, Status> {
        let credential = admit_kuma_zone(&self.context, &request)?;
        let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
        let mut requests = request.into_inner();
        let first = client.with_timeout(requests.message()).await;
        let first = first.map_err(|why| Status::deadline_exceeded(why.to_string()))??;
        let first = first.ok_or_else(|| Status::invalid_argument("the stream ended before its first request"))?;
        check_introduction(first.encoded_len())?;
        let about = NodeMetadata::read(first.node.as_ref());
        let peer = self.peer(&credential.zone, &about.features);
        let zone = KdsZone::connect(&self.context, &credential, about).await?;
        // Take the snapshot after recording the connection. Once this replica has applied that write, it has also applied all
        // earlier writes, so the snapshot is up to date.
        let state = self.context.store.snapshot();
        let len_max = self.context.settings.message_len_max;
        let publisher = Publisher::new(IDENTIFIER, Receiver::Zone(peer), state, len_max);
        let requests = stream::iter([Ok(first)]).chain(credential.rate_limited(requests));
        let (responses, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let span = credential.span();
        let sent = send_resources(Arc::clone(&self.context), credential, zone, publisher, requests, responses);
        tokio::spawn(sent.instrument(span));
        Ok(Response::new(ReceiverStream::new(receiver).boxed()))
    }

    async fn zone_to_global_sync(
        &self,
        request: Request<Streaming<DeltaDiscoveryResponse>>,
    ) -> Result<Response<Self::ZoneToGlobalSyncStream>, Status> {
        let credential = admit_kuma_zone(&self.context, &request)?;
        let sender = self.context.reserve_send_stream(&credential.zone)?;
        self.context.refuse_if_held_elsewhere(&credential.zone, insight::resource_holder).await?;
        let entry = record_stream(&self.context, &credential, |streams| &mut streams.zone_to_global).await?;
        let (requests, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let span = credential.span();
        let taken = receive_resources(Arc::clone(&self.context), credential, request.into_inner(), requests);
        tokio::spawn(async move {
            taken.instrument(span).await;
            drop((sender, entry));
        });
        Ok(Response::new(ReceiverStream::new(receiver).boxed()))
    }
}

impl SyncService {
    /// Decides which signing keys a Kuma zone gets. Kuma needs the private keys to validate dataplane tokens. However, the
    /// private keys let a zone sign tokens for all zones, and any zone can claim to run Kuma, so the operator has to opt in.
    fn signing_keys(&self, zone: &str) -> SigningKeys {
        let settings = &self.context.settings;
        if settings.authentication == ZoneAuthentication::None || settings.sends_all_secrets {
            return SigningKeys::Whole;
        }
        tracing::warn!(
            zone,
            "this zone runs Kuma and does not get the signing keys of dataplane tokens; if its proxies use such tokens, set \
             multizone.global.kds.sendAllSecrets"
        );
        SigningKeys::Public
    }

    /// Describes the capabilities of a zone, from the features that it has announced.
    fn peer(&self, zone: &str, features: &BTreeSet<String>) -> ZonePeer {
        ZonePeer {
            takes_producer_policies: features.contains(PRODUCER_POLICIES),
            takes_multi_zone_generators: features.contains(MULTI_ZONE_GENERATORS),
            takes_trailing_slashes: false,
            schema: PeerSchema::Kuma,
            signing_keys: self.signing_keys(zone),
            ..self.context.settings.peer(zone)
        }
    }
}

/// Selects the field of one stream in a ZoneInsight.
pub(super) type StreamField = fn(&mut KdsStreams) -> &mut Option<KdsStream>;

/// Records in the ZoneInsight that this replica holds a stream, and creates the Zone if it does not exist.
pub(super) async fn record_stream(
    context: &GlobalContext,
    credential: &ZoneCredential,
    field: StreamField,
) -> Result<OpenEntry, Status> {
    let place = build_stream_entry(&context.settings.instance_id, Some(clock::now().into()));
    let zone = credential.zone.as_str();
    let own = place.clone();
    let open = move |insight: &mut ZoneInsight| field(insight.kds_streams.get_or_insert_default()).clone_from(&place);
    let close = move |insight: &mut ZoneInsight| {
        // Clear the field only if it still contains this stream's entry, because another instance may have taken over.
        if let Some(stream) = insight.kds_streams.as_mut().map(field).filter(|stream| **stream == own) {
            *stream = None;
        }
    };
    OpenEntry::write(&context.store, zone, open, close).await.map_err(|error| {
        tracing::warn!(zone, %error, "could not record the connection of a zone in its ZoneInsight");
        Status::unavailable(error.to_string())
    })
}

/// Sends resources to a zone until its stream ends.
async fn send_resources(
    context: Arc<GlobalContext>,
    credential: ZoneCredential,
    mut zone: KdsZone,
    publisher: Publisher,
    requests: impl Stream<Item = Result<DeltaDiscoveryRequest, Status>> + Unpin,
    responses: mpsc::Sender<Result<DeltaDiscoveryResponse, Status>>,
) {
    let (exchanged, notes) = mpsc::unbounded_channel();
    let send = |response| kds::send(&responses, Ok(response));
    // Sending cannot fail: `KdsZone::record_until_end` holds the receiver for as long as the stream runs.
    let note = |what| drop(exchanged.send(what));
    let end = tokio::select! {
        // Check the token first, so that nothing is sent after it was revoked.
        biased;
        why = context.end(&credential) => Some(why),
        why = zone.record_until_end(notes) => Some(why),
        end = kds::publish(&*context.store, publisher, requests, send, note) => status(&end),
    };
    zone.disconnect();
    if let Some(status) = end {
        // Ignore a failure: the zone may have disconnected or stopped reading.
        drop(responses.try_send(Err(status)));
    }
}

/// Stores resources of a zone until its stream ends.
async fn receive_resources(
    context: Arc<GlobalContext>,
    credential: ZoneCredential,
    responses: Streaming<DeltaDiscoveryResponse>,
    requests: mpsc::Sender<Result<DeltaDiscoveryRequest, Status>>,
) {
    let zone = credential.zone.as_str();
    let inbox = Inbox::for_zone(Arc::clone(&context.store), zone, context.settings.zone_quota);
    let subscriber = Subscriber::new(zone, Direction::ToGlobal);
    let own = NodeMetadata::own(&context.settings.instance_id, &context.settings.version, "");
    let send = |request| kds::send(&requests, Ok(request));
    let note = |Answered { kind, refused }| {
        context.connected.update_status(zone, |status| replace_refused(&mut status.refused_by_global, kind, refused));
    };
    let why = tokio::select! {
        biased;
        why = context.end(&credential) => Some(why),
        end = kds::subscribe(inbox, subscriber, &own, credential.rate_limited(responses), send, note) => status(&end),
    };
    if let Some(status) = why {
        tracing::warn!(zone, error = status.message(), "closing the KDS stream on which a zone sends its resources");
        // Ignore a failure: the zone may have disconnected or stopped reading.
        drop(requests.try_send(Err(status)));
    }
}
