//! The HDS gRPC service.

use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use envoy_types::pb::envoy::service::health::v3::health_discovery_service_server::{
    HealthDiscoveryService, HealthDiscoveryServiceServer,
};
use envoy_types::pb::envoy::service::health::v3::{
    ClusterEndpointsHealth, HealthCheckRequest, HealthCheckRequestOrEndpointHealthResponse, HealthCheckSpecifier,
};
use http::HeaderMap;
use limits::{Client, OpenCall};
use model::Timestamp;
use model::kinds::dataplane::{Dataplane, Inbound};
use prost::Message as _;
use serde_json::Value;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use xds::bootstrap::ProxyMetadata;
use xds::health::{after_report, has_probes, specifier};

use super::update::{Reporter, update};
use super::watchers::Watcher;
use crate::admission::{PresentedToken, admit_reporter, require_token};
use crate::ads::request::{METADATA_FACTOR, json_object};
use crate::ads::{STREAM_BYTES, identify, unauthenticated};
use crate::context::SharedContext;
use crate::proxy_id::ProxyId;

/// The longest message, in bytes: a report on the ports of one Dataplane.
const MESSAGE_LEN_MAX: usize = 256 * 1024;
/// What a stream, and each of its messages, takes from the budget of the proxy.
const MESSAGE_COST: Duration = Duration::from_millis(20);
/// How long a stream waits for its Dataplane. The proxy may still be registering it over ADS.
const DATAPLANE_TIMEOUT: Duration = Duration::from_secs(30);

type Message = HealthCheckRequestOrEndpointHealthResponse;
type Out = mpsc::Sender<Result<HealthCheckSpecifier, Status>>;

/// The health discovery service, as a gRPC service.
#[derive(Clone)]
pub struct HealthService {
    shared: Arc<SharedContext>,
}

impl HealthService {
    pub(crate) fn server(shared: Arc<SharedContext>) -> HealthDiscoveryServiceServer<Self> {
        HealthDiscoveryServiceServer::new(Self { shared }).max_decoding_message_size(MESSAGE_LEN_MAX)
    }
}

impl std::fmt::Debug for HealthService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HealthService").finish_non_exhaustive()
    }
}

#[tonic::async_trait]
impl HealthDiscoveryService for HealthService {
    type StreamHealthCheckStream = ReceiverStream<Result<HealthCheckSpecifier, Status>>;

    async fn stream_health_check(
        &self,
        request: Request<Streaming<Message>>,
    ) -> Result<Response<Self::StreamHealthCheckStream>, Status> {
        let headers = request.metadata().clone().into_headers();
        let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
        let requests = request.into_inner();
        let (out, specifiers) = mpsc::channel(1);
        let shared = Arc::clone(&self.shared);
        self.shared.spawn(async move {
            let draining = shared.draining.clone();
            let served = draining.run_until_cancelled(serve(&shared, &client, &headers, requests, &out)).await;
            let end = served.unwrap_or_else(|| Err(Status::unavailable("the control plane is shutting down")));
            if let Err(status) = end {
                // The proxy may have closed the stream already.
                drop(out.send(Err(status)).await);
            }
        });
        Ok(Response::new(ReceiverStream::new(specifiers)))
    }

    async fn fetch_health_check(&self, _: Request<Message>) -> Result<Response<HealthCheckSpecifier>, Status> {
        Err(Status::unimplemented("health checks are streamed"))
    }
}

async fn serve(
    shared: &Arc<SharedContext>,
    client: &Client,
    headers: &HeaderMap,
    mut requests: Streaming<Message>,
    out: &Out,
) -> Result<(), Status> {
    // Nothing that a stranger sends is decoded.
    let token = PresentedToken::of(headers, Timestamp::now())?;
    let call = require_token(shared, &token)?;
    if let Some(call) = &call {
        shared.budget_of(call.caller()).spend(MESSAGE_COST).await;
    }
    // Only the streams of a token with a name are limited otherwise.
    let read = requests.message();
    let first = if call.is_some() { client.in_time(read).await } else { client.first_message(read).await };
    let Some(first) = first.map_err(unauthenticated)?? else {
        return Ok(());
    };
    let Some(RequestType::HealthCheckRequest(request)) = first.request_type else {
        return Err(Status::unknown("HDS request must have a valid Proxy Id"));
    };
    // One token can open many streams that wait for their Dataplanes.
    identify(client, call.as_ref().map(OpenCall::caller));
    let reservation = client.reserve(STREAM_BYTES + METADATA_FACTOR * request.encoded_len());
    let (id, metadata) = who(&request)?;
    drop(request);
    let watcher = Watcher::new(shared, id.dataplane());
    let exists = async {
        while shared.store.snapshot().get(&id.dataplane()).is_none() {
            watcher.changed().await;
        }
    };
    let waited = tokio::select! {
        waited = tokio::time::timeout(DATAPLANE_TIMEOUT, exists) => waited,
        () = out.closed() => return Ok(()),
    };
    drop(reservation);
    waited.map_err(|_| {
        Status::unknown("dataplane not found. Create Dataplane in Kuma CP first or pass it as an argument to kuma-dp")
    })?;
    let (token, grants) = admit_reporter(shared, token, &id)?;
    let _authenticated = client.authenticated_stream(shared.budget(&id));
    metrics::gauge!("hds_streams_active").increment(1.0);
    let _active = Active;
    let reporter = Reporter { id: &id, grants };
    tokio::select! {
        end = exchange(shared, &reporter, &metadata, &watcher, requests, out) => end,
        error = token.end(shared) => Err(error.into()),
    }
}

/// Sends the proxy what to check, and stores what it reports.
async fn exchange(
    shared: &SharedContext,
    reporter: &Reporter<'_>,
    metadata: &ProxyMetadata,
    watcher: &Watcher,
    mut requests: Streaming<Message>,
    out: &Out,
) -> Result<(), Status> {
    let (id, mut sent) = (reporter.id, None);
    // Whether the Dataplane took requests after the last report.
    let mut was_serving = false;
    let budget = shared.budget(id);
    loop {
        budget.spend(MESSAGE_COST).await;
        // The state is not kept while the stream waits: it holds former versions of all resources.
        let stored = {
            let state = shared.store.snapshot();
            let stored = state.get(&id.dataplane()).ok_or_else(|| Status::unknown("the dataplane is gone"))?;
            reporter.check(shared, &state, stored)?;
            Arc::clone(stored)
        };
        let Some(dataplane) = stored.spec::<Dataplane>() else {
            return Err(Status::unknown("the dataplane cannot be read"));
        };
        // A proxy without health checks is not asked to report.
        if has_probes(dataplane) || sent.is_some() {
            let wanted = specifier(dataplane, metadata, &shared.settings.health.unwrap_or_default());
            if sent.as_ref() != Some(&wanted) {
                metrics::counter!("hds_generation").increment(1);
                if out.send(Ok(wanted.clone())).await.is_err() {
                    return Ok(());
                }
                sent = Some(wanted);
            }
        }
        tokio::select! {
            () = watcher.changed() => {}
            message = requests.message() => match message?.map(|message| message.request_type) {
                None => return Ok(()),
                Some(Some(RequestType::EndpointHealthResponse(report))) => {
                    metrics::counter!("hds_responses_sent").increment(1);
                    let report = &report.cluster_endpoints_health;
                    was_serving = store_report(shared, reporter, report, was_serving).await;
                }
                Some(Some(RequestType::HealthCheckRequest(request))) => {
                    if request.node.as_ref().is_some_and(|node| !node.id.is_empty()) && who(&request)?.0 != *id {
                        return Err(Status::unknown(format!("stream was not authenticated for ID {id}")));
                    }
                }
                Some(None) => {}
            }
        }
    }
}

/// Stores a report, and returns whether the Dataplane takes requests now.
///
/// The first report after a stop notice is left out. It may tell of checks from before the notice, and would lead callers
/// back to a proxy that is gone before its next report. The notice may have come to another replica.
async fn store_report(
    shared: &SharedContext,
    reporter: &Reporter<'_>,
    report: &[ClusterEndpointsHealth],
    was_serving: bool,
) -> bool {
    let is_serving = |dataplane: &Dataplane| dataplane.inbounds().iter().any(Inbound::is_ready);
    let mut serves = false;
    let change = |stored: &Dataplane| {
        let changed = after_report(stored, report).filter(|_| is_serving(stored) || !was_serving);
        serves = is_serving(changed.as_ref().unwrap_or(stored));
        changed
    };
    update(shared, reporter, change).await;
    serves
}

/// Counts an open stream in the metric while it lives.
struct Active;

impl Drop for Active {
    fn drop(&mut self) {
        metrics::gauge!("hds_streams_active").decrement(1.0);
    }
}

/// The proxy's id and metadata.
fn who(request: &HealthCheckRequest) -> Result<(ProxyId, ProxyMetadata), Status> {
    let node = request.node.as_ref();
    let id = ProxyId::parse(node.map_or("", |node| &node.id))
        .map_err(|error| Status::unknown(format!("HDS request must have a valid Proxy Id: {error}")))?;
    let raw = node.and_then(|node| node.metadata.as_ref()).map(json_object);
    let metadata = ProxyMetadata::parse(&raw.map_or(Value::Null, Value::Object));
    Ok((id, metadata.map_err(|error| Status::invalid_argument(error.to_string()))?))
}
