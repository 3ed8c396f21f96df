//! The gRPC service by which zones of Kuma exchange resources with this control plane.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use jiff::Timestamp;
use model::kinds::zone_insight::{KdsStream, KdsStreams, ZoneInsight};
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

use super::admission::{ZoneAuthentication, ZoneCredential, ZoneRefused};
use super::context::GlobalContext;
use super::insight::{self, OpenEntry};
use super::kds_zone::{KdsZone, replace_refused};
use super::services::caller;
use super::subscription::{check_introduction, stream_place};
use crate::flow::{Direction, SigningKeys, ZonePeer};
use crate::kds::{
    self, Answered, HASH_SUFFIX, MULTI_ZONE_GENERATORS, NodeMetadata, PRODUCER_POLICIES, Publisher, QUEUE_LEN_MAX,
    StreamEnd, Subscriber,
};
use crate::link::{Inbox, Receiver};

/// Name of a global control plane on a stream.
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

/// Which zone of Kuma sends a request.
pub(super) fn zone_of_kuma<T>(context: &GlobalContext, request: &Request<T>) -> Result<ZoneCredential, Status> {
    let credential = caller(request)?;
    if !has_feature(request.metadata(), HASH_SUFFIX) {
        return Err(context.refuse(ZoneRefused::TooOld { zone: credential.zone }));
    }
    // Such a zone has one stream for everything.
    if context.connected.is_linked(&credential.zone) {
        return Err(context.refuse_name(&credential.zone));
    }
    Ok(credential)
}

fn has_feature(headers: &MetadataMap, feature: &str) -> bool {
    headers.get_all("features").iter().any(|value| value == feature)
}

/// The status with which a stream ends; `None` if the zone ended it.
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
        let credential = zone_of_kuma(&self.context, &request)?;
        let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
        let mut requests = request.into_inner();
        let first = client.with_timeout(requests.message()).await;
        let first = first.map_err(|why| Status::deadline_exceeded(why.to_string()))??;
        let first = first.ok_or_else(|| Status::invalid_argument("expected a request"))?;
        check_introduction(first.encoded_len())?;
        let about = NodeMetadata::read(first.node.as_ref());
        let peer = self.peer(&credential.zone, &about.features);
        let zone = KdsZone::connect(&self.context, &credential, about).await?;
        // After the connection was written: a replica that has that is up to date.
        let (state, len_max) = (self.context.store.snapshot(), self.context.settings.message_len_max);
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
        let credential = zone_of_kuma(&self.context, &request)?;
        let sender = self.context.let_send(&credential.zone)?;
        self.context.refuse_second(&credential.zone, insight::resource_holder).await?;
        let entry = note_stream(&self.context, &credential, |streams| &mut streams.zone_to_global).await?;
        let (requests, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let span = credential.span();
        let taken = take_resources(Arc::clone(&self.context), credential, request.into_inner(), requests);
        tokio::spawn(async move {
            taken.instrument(span).await;
            drop((sender, entry));
        });
        Ok(Response::new(ReceiverStream::new(receiver).boxed()))
    }
}

impl SyncService {
    /// Kuma validates dataplane tokens only with their private keys. With these a zone can sign tokens for all zones, and any zone
    /// can claim to run Kuma, so the operator has to opt in.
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

    /// What the zone understands of what can be sent.
    fn peer(&self, zone: &str, features: &BTreeSet<String>) -> ZonePeer {
        ZonePeer {
            takes_producer_policies: features.contains(PRODUCER_POLICIES),
            takes_multi_zone_generators: features.contains(MULTI_ZONE_GENERATORS),
            checks_requests: false,
            signing_keys: self.signing_keys(zone),
            ..self.context.settings.peer(zone)
        }
    }
}

/// One of the streams in a ZoneInsight.
pub(super) type StreamField = fn(&mut KdsStreams) -> &mut Option<KdsStream>;

/// Records in the ZoneInsight that this replica holds a stream, and creates the Zone if it does not exist.
pub(super) async fn note_stream(
    context: &GlobalContext,
    credential: &ZoneCredential,
    field: StreamField,
) -> Result<OpenEntry, Status> {
    let place = stream_place(&context.settings.instance_id, Some(Timestamp::now().into()));
    let (zone, own) = (credential.zone.as_str(), place.clone());
    let open = move |insight: &mut ZoneInsight| field(insight.kds_streams.get_or_insert_default()).clone_from(&place);
    let close = move |insight: &mut ZoneInsight| {
        // Another instance may have taken over.
        if let Some(stream) = insight.kds_streams.as_mut().map(field).filter(|stream| **stream == own) {
            *stream = None;
        }
    };
    OpenEntry::write(&context.store, zone, open, close).await.map_err(|error| {
        tracing::warn!(zone, %error, "could not write that a zone connected");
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
    // `keep` receives as long as this runs.
    let note = |what| drop(exchanged.send(what));
    let end = tokio::select! {
        // Nothing is sent after its token was revoked.
        biased;
        why = context.end(&credential) => Some(why),
        why = zone.keep(notes) => Some(why),
        end = kds::publish(&*context.store, publisher, requests, send, note) => status(&end),
    };
    zone.disconnect();
    if let Some(status) = end {
        // The zone may have gone, or not read.
        drop(responses.try_send(Err(status)));
    }
}

/// Stores resources of a zone until its stream ends.
async fn take_resources(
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
        context.connected.note(zone, |status| replace_refused(&mut status.refused_by_global, kind, refused));
    };
    let why = tokio::select! {
        biased;
        why = context.end(&credential) => Some(why),
        end = kds::subscribe(inbox, subscriber, &own, credential.rate_limited(responses), send, note) => status(&end),
    };
    if let Some(status) = why {
        tracing::warn!(zone, error = status.message(), "the stream with resources of a zone ends");
        // The zone may have gone, or not read.
        drop(requests.try_send(Err(status)));
    }
}
