//! One KDS connection from a zone to a global control plane that runs Kuma.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::google::protobuf::Duration as ProtoDuration;
use futures::{TryFutureExt, TryStreamExt};
use store::Store;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};
use wire::kds::ZoneHealthCheckRequest;
use wire::kds::global_kds_service_client::GlobalKdsServiceClient;
use wire::kds::kds_sync_service_client::KdsSyncServiceClient;
use wire::zone_link::AdminQuestion;

use super::answers::{LinkQuestion, ZoneAnswers};
use super::dial::dial;
use super::error::LinkError;
use super::link_session::{add_zone_headers, check_version};
use super::replies::{ReplyError, acquire_page_permit};
use super::settings::ZoneSettings;
use super::status::GlobalStatus;
use crate::flow::{Direction, ZoneIdentity};
use crate::kds::{
    self, AdminAnswer, AdminRequest, AdminResponse, Answered, Exchanged, HASH_SUFFIX, NodeMetadata, Publisher,
    QUEUE_LEN_MAX, StreamEnd, Subscriber,
};
use crate::link::{Inbox, Receiver, Sender};

/// The maximum size of a received message in bytes. Kuma sends all resources of a kind in one message, by default up to 10 MiB.
const MESSAGE_LEN_MAX: usize = 64 * 1024 * 1024;
/// The maximum size in bytes of an admin page, which is a response from Envoy's admin API. The page and the other fields must
/// together fit into a message of 10 MiB.
const PAGE_LEN_MAX: usize = 10 * 1024 * 1024 - 1024;
/// The interval between health checks, until the global control plane requests a different interval.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(300);
/// The interval between HTTP/2 pings on an idle connection. Kuma closes connections that ping more often.
const PING: Duration = Duration::from_secs(15);
/// Feature flag: the zone sends health checks.
const HEALTH_CHECKS: &str = "zone-ping-health";
/// The version of the protocol.
const VERSION: &str = "v3";

/// Connects and exchanges resources until one of the streams ends. Returns the reason.
pub(super) async fn run(
    store: &Arc<dyn Store>,
    settings: &Arc<ZoneSettings>,
    answers: &Arc<dyn ZoneAnswers>,
    status: &watch::Sender<GlobalStatus>,
    term: u64,
    attempt: usize,
) -> LinkError {
    let session = match Session::open(store, settings, term, attempt).await {
        Ok(session) => session,
        Err(error) => return error,
    };
    let ended = tokio::select! {
        ended = session.receive(status) => ended,
        ended = session.send(status) => ended,
        ended = session.check_health() => ended,
        ended = session.answer(answers, async |mut client, request| client.stream_xds_configs(request).await) => ended,
        ended = session.answer(answers, async |mut client, request| client.stream_stats(request).await) => ended,
        ended = session.answer(answers, async |mut client, request| client.stream_clusters(request).await) => ended,
    };
    match ended {
        Ok(never) => match never {},
        Err(error) => error,
    }
}

/// The result of each concurrent part of a session. These parts end only with an error.
type Ended = Result<Infallible, LinkError>;
type Admin = GlobalKdsServiceClient<Channel>;

struct Session<'a> {
    store: &'a Arc<dyn Store>,
    settings: &'a ZoneSettings,
    term: u64,
    /// The headers that identify the zone in every call.
    headers: MetadataMap,
    sync: KdsSyncServiceClient<Channel>,
    admin: Admin,
}

impl<'a> Session<'a> {
    async fn open(
        store: &'a Arc<dyn Store>,
        settings: &'a ZoneSettings,
        term: u64,
        attempt: usize,
    ) -> Result<Self, LinkError> {
        let mut headers = add_zone_headers(Request::new(()), settings).await?.metadata().clone();
        headers.insert("kds-version", MetadataValue::from_static(VERSION));
        headers.insert("zone-version", MetadataValue::from_static(VERSION));
        headers.append("features", MetadataValue::from_static(HEALTH_CHECKS));
        headers.append("features", MetadataValue::from_static(HASH_SUFFIX));
        if let Ok(version) = MetadataValue::try_from(&settings.version) {
            headers.insert("version", version);
        }
        let channel = dial(&**store, settings, attempt, PING).await?.channel;
        let sync = KdsSyncServiceClient::new(channel.clone())
            .max_decoding_message_size(MESSAGE_LEN_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip);
        let admin = GlobalKdsServiceClient::new(channel)
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip);
        Ok(Self { store, settings, term, headers, sync, admin })
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        *request.metadata_mut() = self.headers.clone();
        request
    }

    /// Receives and stores the resources of the global control plane.
    async fn receive(&self, status: &watch::Sender<GlobalStatus>) -> Ended {
        let ZoneSettings { name, instance_id, version, config, global_address, .. } = self.settings;
        let inbox = Inbox::new(Arc::clone(self.store), Sender::Global { term: self.term });
        let subscriber = Subscriber::new(name, Direction::ToZone);
        let own = NodeMetadata::own(instance_id, version, config);
        let (requests, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let request = self.request(ReceiverStream::new(receiver));
        // The gRPC call returns only when the first response arrives, and the server responds only to subscriptions. So the call
        // is started lazily, after the subscription requests have been queued.
        let responses = async {
            let responses = self.sync.clone().global_to_zone_sync(request).await?.into_inner();
            status.send_modify(GlobalStatus::connect);
            tracing::info!(global = global_address, "connected to a global control plane of Kuma");
            Ok(responses)
        };
        let responses = pin!(responses.try_flatten_stream());
        let send = |request| kds::send(&requests, request);
        Err(ended(kds::subscribe(inbox, subscriber, &own, responses, send, |_| {}).await))
    }

    /// Sends the resources of the zone.
    async fn send(&self, status: &watch::Sender<GlobalStatus>) -> Ended {
        let (responses, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let request = self.request(ReceiverStream::new(receiver));
        let requests = self.sync.clone().zone_to_global_sync(request).await.map_err(LinkError::Refused)?;
        let ZoneSettings { name, skipped_labels, version, .. } = self.settings;
        let zone = ZoneIdentity {
            skipped_labels: Arc::clone(skipped_labels),
            sends_gateways: false,
            ..ZoneIdentity::new(name)
        };
        let publisher =
            Publisher::new(name, Receiver::Global(zone), self.store.snapshot(), self.settings.message_len_max);
        let send = |response| kds::send(&responses, response);
        let mut is_checked = false;
        // The first request carries the version of the global control plane.
        let requests = requests.into_inner().inspect_ok(move |request| {
            if !std::mem::replace(&mut is_checked, true) {
                check_version(&NodeMetadata::read(request.node.as_ref()).version.version, version);
            }
        });
        let note = |exchanged| {
            let Exchanged::Answered(Answered { kind, refused }) = exchanged else { return };
            status.send_modify(|status| {
                status.refused.retain(|known| known.kind != kind.name);
                status
                    .refused
                    .extend(refused.iter().map(|reason| crate::link::RefusedResource::for_kind(kind, reason)));
            });
            if let Some(reason) = refused {
                tracing::warn!(%kind, reason, "the global control plane rejected some resources");
            }
        };
        Err(ended(kds::publish(&**self.store, publisher, requests, send, note).await))
    }

    /// Answers requests from the global control plane to read the Envoy admin API of a proxy in this zone.
    async fn answer<Q: AdminRequest, R: AdminResponse>(
        &self,
        answers: &Arc<dyn ZoneAnswers>,
        open: impl AsyncFnOnce(Admin, Request<ReceiverStream<R>>) -> Result<Response<Streaming<Q>>, Status>,
    ) -> Ended {
        let (responses, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let mut questions = match open(self.admin.clone(), self.request(ReceiverStream::new(receiver))).await {
            Ok(questions) => questions.into_inner(),
            Err(status) if status.code() == Code::Unimplemented => std::future::pending().await,
            Err(status) => return Err(LinkError::Refused(status)),
        };
        while let Some(question) = questions.message().await.map_err(broken)? {
            let (id, question): (_, AdminQuestion) = question.read();
            let answers = Arc::clone(answers);
            let responses = responses.clone();
            tokio::spawn(async move {
                let read = async {
                    let turn = acquire_page_permit().await?;
                    question.page.as_ref().ok_or(ReplyError::EmptyQuestion)?;
                    let page = answers.answer(LinkQuestion::Admin(question)).await?;
                    check_page_len(&page).map(|()| (page, turn))
                };
                // Hold the permit until the page is queued.
                let (answer, _turn) = match read.await {
                    Ok((page, turn)) => (AdminAnswer::Page(page), Some(turn)),
                    Err(error) => (AdminAnswer::Error(error.to_string()), None),
                };
                // A send error is ignored: it only means that the connection has ended.
                drop(responses.send(R::answer(id, answer)).await);
            });
        }
        Err(ended(StreamEnd::Closed))
    }

    /// Sends health checks at the interval that the global control plane asks for.
    async fn check_health(&self) -> Ended {
        let mut interval = HEALTH_CHECK_INTERVAL;
        loop {
            match self.admin.clone().health_check(self.request(ZoneHealthCheckRequest {})).await {
                Ok(response) => {
                    let wanted = response.into_inner().interval.map(duration);
                    interval = wanted.filter(|wanted| !wanted.is_zero()).unwrap_or(interval);
                }
                Err(status) if status.code() == Code::Unimplemented => std::future::pending().await,
                Err(status) => return Err(LinkError::Refused(status)),
            }
            tokio::time::sleep(interval).await;
        }
    }
}

/// Converts a protobuf duration. Negative values become zero.
fn duration(duration: ProtoDuration) -> Duration {
    let seconds = Duration::from_secs(u64::try_from(duration.seconds).unwrap_or_default());
    seconds + Duration::from_nanos(u64::try_from(duration.nanos).unwrap_or_default())
}

/// Fails if an admin page is too large to send. Kuma would close the connection on an oversized message, so the zone sends an
/// error instead of the page.
fn check_page_len(page: &[u8]) -> Result<(), ReplyError> {
    let len = page.len();
    let max = PAGE_LEN_MAX;
    if len > max { Err(ReplyError::PageTooLong { len, max }) } else { Ok(()) }
}

fn broken(status: Status) -> LinkError {
    ended(StreamEnd::Broken(status))
}

fn ended(end: StreamEnd) -> LinkError {
    match end {
        StreamEnd::Inbox(error) => error.into(),
        end => LinkError::Ended(end.to_string()),
    }
}
