//! The KDS service that Kuma zones use to answer requests for the admin API of their Envoys, and to send health checks.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use model::kinds::zone_insight::{HealthCheck, ZoneInsight};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument;
use wire::kds::global_kds_service_server::{GlobalKdsService, GlobalKdsServiceServer};
use wire::kds::{
    ClustersRequest, ClustersResponse, StatsRequest, StatsResponse, XdsConfigRequest, XdsConfigResponse,
    ZoneHealthCheckRequest, ZoneHealthCheckResponse,
};
use wire::zone_link::request::Question;
use wire::zone_link::{Answer, answer};

use super::admission::ZoneCredential;
use super::connected_zones::AskedQuestion;
use super::context::GlobalContext;
use super::insight::{self, Missing};
use super::kds_sync_service::{StreamField, admit_kuma_zone, record_stream};
use super::questions::Questions;
use crate::kds::{self, AdminAnswer, AdminRequest, AdminResponse, QUEUE_LEN_MAX, StreamEnd};

pub(super) fn service(context: Arc<GlobalContext>) -> GlobalKdsServiceServer<impl GlobalKdsService> {
    let message_len_max = context.settings.message_len_max;
    GlobalKdsServiceServer::new(AdminService { context })
        .max_decoding_message_size(message_len_max)
        .accept_compressed(CompressionEncoding::Gzip)
        .send_compressed(CompressionEncoding::Gzip)
}

struct AdminService {
    context: Arc<GlobalContext>,
}

type Requests<Q> = BoxStream<'static, Result<Q, Status>>;

impl AdminService {
    /// Rejects a KDS call if the zone is connected to any instance by the link protocol. Each KDS call writes the ZoneInsight,
    /// and the resulting write conflicts could prevent the link's heartbeats from being stored.
    fn admit<T>(&self, request: &Request<T>) -> Result<ZoneCredential, Status> {
        let credential = admit_kuma_zone(&self.context, request)?;
        let state = self.context.store.snapshot();
        if state.spec(&ZoneInsight::key(&credential.zone)).is_some_and(insight::has_link) {
            return Err(self.context.refuse_name(&credential.zone));
        }
        Ok(credential)
    }

    async fn open<Q: AdminRequest, R: AdminResponse>(
        &self,
        request: Request<Streaming<R>>,
        field: StreamField,
    ) -> Result<Response<Requests<Q>>, Status> {
        let credential = self.admit(&request)?;
        let questions = self.context.connected.register_admin_stream(&credential.zone, Q::STREAM);
        let questions = questions.ok_or_else(|| self.context.refuse_name(&credential.zone))?;
        record_stream(&self.context, &credential, field).await?.keep();
        let (requests, receiver) = mpsc::channel(QUEUE_LEN_MAX);
        let context = Arc::clone(&self.context);
        let span = credential.span();
        let stream = async move {
            tokio::select! {
                () = ask::<Q, R>(questions, credential.rate_limited(request.into_inner()), &requests) => {}
                // Ignore a failure: the zone may have disconnected or stopped reading.
                why = context.end(&credential) => drop(requests.try_send(Err(why))),
            }
        };
        tokio::spawn(stream.instrument(span));
        Ok(Response::new(ReceiverStream::new(receiver).boxed()))
    }
}

/// Forwards queries to a zone, and its answers back, until the stream ends.
async fn ask<Q: AdminRequest, R: AdminResponse>(
    mut questions: mpsc::Receiver<AskedQuestion>,
    mut responses: impl Stream<Item = Result<R, Status>> + Unpin,
    requests: &mpsc::Sender<Result<Q, Status>>,
) {
    let mut open = Questions::default();
    loop {
        tokio::select! {
            asked = questions.recv() => {
                // The channel does not close while this loop runs, because `ConnectedZones` keeps a sender.
                let Some(AskedQuestion { question, reply }) = asked else { return };
                let request = open.ask(question, reply);
                let id = request.id;
                let request = match request.question {
                    Some(Question::Admin(question)) => Q::ask(id.to_string(), question),
                    _ => None,
                };
                match request.map(|request| kds::send(requests, Ok(request))) {
                    Some(Ok(())) => {}
                    Some(Err(StreamEnd::Unread)) => open.refuse(id, "the zone is not reading requests, and its queue is full"),
                    Some(Err(_)) | None => return,
                }
            }
            response = responses.next() => {
                let Some(Ok(response)) = response else { return };
                let (id, page) = response.read();
                // Drop answers that match no query, or that nobody waits for any more.
                let Ok(id) = id.parse() else { continue };
                let say = |outcome| Answer { id, outcome: Some(outcome), ..Answer::default() };
                match page {
                    AdminAnswer::Page(page) => {
                        open.answer(say(answer::Outcome::Body(page.into())));
                        open.answer(say(answer::Outcome::Body(Vec::new().into())));
                    }
                    AdminAnswer::Error(message) => open.answer(say(answer::Outcome::Error(message))),
                }
            }
        }
    }
}

#[tonic::async_trait]
impl GlobalKdsService for AdminService {
    type StreamXDSConfigsStream = Requests<XdsConfigRequest>;
    type StreamStatsStream = Requests<StatsRequest>;
    type StreamClustersStream = Requests<ClustersRequest>;

    async fn stream_xds_configs(
        &self,
        request: Request<Streaming<XdsConfigResponse>>,
    ) -> Result<Response<Self::StreamXDSConfigsStream>, Status> {
        self.open(request, |streams| &mut streams.config_dump).await
    }

    async fn stream_stats(
        &self,
        request: Request<Streaming<StatsResponse>>,
    ) -> Result<Response<Self::StreamStatsStream>, Status> {
        self.open(request, |streams| &mut streams.stats).await
    }

    async fn stream_clusters(
        &self,
        request: Request<Streaming<ClustersResponse>>,
    ) -> Result<Response<Self::StreamClustersStream>, Status> {
        self.open(request, |streams| &mut streams.clusters).await
    }

    async fn health_check(
        &self,
        request: Request<ZoneHealthCheckRequest>,
    ) -> Result<Response<ZoneHealthCheckResponse>, Status> {
        let credential = self.admit(&request)?;
        let zone = credential.zone;
        let time = Some(clock::now().into());
        let change = |insight: &mut ZoneInsight| {
            insight.health_check = Some(HealthCheck { time });
        };
        // A health check may arrive before the zone has opened its streams, so the Zone resource is created if missing.
        if let Err(error) = insight::edit(&*self.context.store, &zone, Missing::Create, change).await {
            tracing::warn!(zone, %error, "could not record the health check of a zone in its ZoneInsight");
        }
        // The zone is not given a health check interval, because HTTP/2 pings already detect dead connections.
        Ok(Response::new(ZoneHealthCheckResponse { interval: None }))
    }
}
