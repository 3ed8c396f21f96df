//! The HDS gRPC service.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use envoy_types::pb::envoy::service::health::v3::{ClusterEndpointsHealth, HealthCheckSpecifier};
use futures::StreamExt;
use futures::future::{BoxFuture, ready};
use http::HeaderMap;
use hyper::body::Body as HttpBody;
use model::kinds::dataplane::{Dataplane, Inbound};
use serde_json::Value;
use server::limits::{Client, rate_limited};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument;
use tracing::field::Empty;
use wire::BoundedCodec;
use xds::bootstrap::ProxyMetadata;
use xds::health::{after_report, has_probes, specifier, specify_start};

use super::message::{HealthMessage, HealthRequest};
use super::update::{Reporter, update};
use super::watchers::{Watcher, Watchers};
use crate::admission::{admit_reporter, count_stream, require_token};
use crate::context::SharedContext;
use crate::credentials::{PresentedToken, is_same_but_for_health};
use crate::proxy_id::ProxyId;
use crate::transport::{short_status, unauthenticated};

/// Maximum size of a message, in bytes. The largest message is a health report on the ports of one Dataplane.
const MESSAGE_LEN_MAX: usize = 256 * 1024;
/// How long an HDS stream waits for its Dataplane to appear in the store. The proxy may still be registering the Dataplane over
/// ADS.
const DATAPLANE_TIMEOUT: Duration = Duration::from_secs(30);

/// The number of reports for which an instance counts as starting. See [`specify_start`].
const START_REPORTS_MAX: u32 = 20;

const STREAM: &str = "/envoy.service.health.v3.HealthDiscoveryService/StreamHealthCheck";

type Out = mpsc::Sender<Result<HealthCheckSpecifier, Status>>;

/// The health discovery service, as a gRPC service.
#[derive(Clone)]
pub struct HealthService {
    shared: Arc<SharedContext>,
    watchers: Arc<Watchers>,
}

impl std::fmt::Debug for HealthService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HealthService").finish_non_exhaustive()
    }
}

impl NamedService for HealthService {
    const NAME: &'static str = "envoy.service.health.v3.HealthDiscoveryService";
}

impl<B> tower::Service<http::Request<B>> for HealthService
where
    B: HttpBody<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>> + Send,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        if request.uri().path() != STREAM {
            return Box::pin(ready(Ok(
                Status::unimplemented("only the method StreamHealthCheck is served").into_http()
            )));
        }
        let service = self.clone();
        let open = tower::service_fn(move |request| ready(Ok(service.open(request))));
        let mut grpc = Grpc::new(BoundedCodec::default()).max_decoding_message_size(MESSAGE_LEN_MAX);
        Box::pin(async move { Ok(grpc.streaming(open, request).await) })
    }
}

impl HealthService {
    pub(crate) fn new(shared: Arc<SharedContext>, watchers: Arc<Watchers>) -> Self {
        Self { shared, watchers }
    }

    fn open(
        &self,
        request: Request<Streaming<HealthMessage>>,
    ) -> Response<ReceiverStream<Result<HealthCheckSpecifier, Status>>> {
        let headers = request.metadata().clone().into_headers();
        let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
        let requests = request.into_inner();
        let (out, specifiers) = mpsc::channel(1);
        let shared = Arc::clone(&self.shared);
        let watchers = Arc::clone(&self.watchers);
        let stream = async move {
            let draining = shared.draining.clone();
            let served =
                draining.run_until_cancelled(serve(&shared, &watchers, &client, headers, requests, &out)).await;
            let end = served.unwrap_or_else(|| Err(Status::unavailable("the control plane is shutting down")));
            if let Err(status) = end {
                // The proxy may have closed the stream already.
                drop(out.send(Err(short_status(status))).await);
            }
        };
        self.shared.spawn(stream.instrument(tracing::info_span!(parent: None, "hds", mesh = Empty, dataplane = Empty)));
        Response::new(ReceiverStream::new(specifiers))
    }
}

async fn serve(
    shared: &SharedContext,
    watchers: &Arc<Watchers>,
    client: &Client,
    headers: HeaderMap,
    mut requests: Streaming<HealthMessage>,
    out: &Out,
) -> Result<(), Status> {
    // Check the token first, so that no message from an unauthenticated client is decoded.
    let token = PresentedToken::from_headers(&headers, clock::now())?;
    drop(headers);
    let call = require_token(shared, &token)?;
    let _authenticated = client.authenticated_stream();
    let first = client.with_timeout(read_first_message(&mut requests)).await;
    let Some((id, metadata)) = first.map_err(unauthenticated)?? else {
        return Ok(());
    };
    let watcher = Watcher::new(watchers, id.dataplane());
    let exists = async {
        while shared.store.snapshot().get(&id.dataplane()).is_none() {
            watcher.changed().await;
        }
    };
    let waited = tokio::select! {
        waited = tokio::time::timeout(DATAPLANE_TIMEOUT, exists) => waited,
        () = out.closed() => return Ok(()),
    };
    waited.map_err(|_| {
        Status::unknown("dataplane not found. Create Dataplane in Kuma CP first or pass it as an argument to kuma-dp")
    })?;
    let (stream_token, grants) = admit_reporter(shared, Arc::clone(&token), &id)?;
    id.record_in_span();
    let reporter = Reporter::new(&id, &token, grants, metadata.agent_id());
    // Check the permission first, so that an unauthorized stream does not count against the proxy's stream limit.
    reporter.check_now(shared)?;
    // If the token is bound to a proxy name, `require_token` has already counted this stream.
    let count = || count_stream(&shared.streams_by_token, &format!("{}/{}", id.mesh, id.name), &token.id());
    let _call = call.map_or_else(count, Ok)?;
    let _active = server::measure::GaugeGuard::new(metrics::gauge!("hds_streams_active"));
    tokio::select! {
        end = exchange(shared, &reporter, &metadata, &watcher, requests, out) => end,
        error = stream_token.end(shared) => Err(error.into()),
    }
}

/// Sends the proxy its health checks, and stores its reports.
async fn exchange(
    shared: &SharedContext,
    reporter: &Reporter<'_>,
    metadata: &ProxyMetadata,
    watcher: &Watcher,
    requests: Streaming<HealthMessage>,
    out: &Out,
) -> Result<(), Status> {
    let id = reporter.id;
    let mut sent = None;
    // Whether the Dataplane was serving at any time since the last report.
    let mut was_serving = false;
    let mut start_reports = START_REPORTS_MAX;
    let mut requests = rate_limited(requests, format!("proxy {id}"));
    loop {
        // Drop the snapshot before waiting, because holding a snapshot keeps old versions of all resources in memory.
        let stored = {
            let state = shared.store.snapshot();
            let stored = state.get(&id.dataplane()).ok_or_else(|| Status::unknown("the dataplane is gone"))?;
            reporter.check(shared, &state, stored)?;
            Arc::clone(stored)
        };
        let Some(dataplane) = stored.spec::<Dataplane>() else {
            return Err(Status::unknown("the dataplane cannot be read"));
        };
        // A running proxy may reconnect, and then send a stop notice before its first health report on the new stream. Set
        // `was_serving` now, so that `store_report` can detect the notice and ignore the outdated health report.
        if reporter.has_started(&stored) && is_serving(dataplane) {
            (was_serving, start_reports) = (true, 0);
        }
        // After its maintenance, an instance starts again: its next report decides, and comes soon.
        if dataplane.drain().is_some() {
            (was_serving, start_reports) = (false, START_REPORTS_MAX);
        }
        // A proxy without health checks is not asked to report.
        if (has_probes(dataplane) || sent.is_some()) && reporter.may_probe(&stored) {
            // Prefer the Dataplane from the mesh view, in which a host name is replaced by its IP address. If the view does not
            // contain this version of the Dataplane yet, the view is checked again after each report.
            let view = shared.existing_publisher(&id.mesh).and_then(|publisher| publisher.newest());
            let entry = view.as_ref().and_then(|published| {
                let entry = published.view.dataplane(&id.name)?;
                is_same_but_for_health(published.stored(&entry.resource), &stored.meta.labels, &stored.spec)
                    .then_some(entry)
            });
            let dataplane = entry.map_or(dataplane, |entry| &entry.spec);
            let started = tokio::time::Instant::now();
            let is_starting =
                start_reports > 0 && dataplane.drain().is_none() && !stored.spec().is_some_and(is_serving);
            let specify = if is_starting { specify_start } else { specifier };
            let wanted = specify(dataplane, metadata, &shared.settings.health.unwrap_or_default());
            if sent.as_ref() != Some(&wanted) {
                metrics::histogram!("hds_generation").record(server::measure::elapsed_ms(started));
                if out.send(Ok(wanted.clone())).await.is_err() {
                    return Ok(());
                }
                sent = Some(wanted);
            }
        }
        tokio::select! {
            () = watcher.changed() => {}
            message = requests.next() => {
                let Some(HealthMessage { request, report }) = message.transpose()? else { return Ok(()) };
                let node = request.and_then(|request| request.node).filter(|node| !node.id.is_empty());
                if node.is_some_and(|node| ProxyId::parse(&node.id).as_ref() != Ok(id)) {
                    return Err(Status::unknown(format!("stream was not authenticated for ID {id}")));
                }
                if let Some(report) = report {
                    metrics::counter!("hds_responses_sent").increment(1);
                    was_serving = store_report(shared, reporter, &report.clusters, was_serving).await;
                    start_reports = if was_serving { 0 } else { start_reports.saturating_sub(1) };
                }
            }
        }
    }
}

/// Stores a report, and returns whether the Dataplane is serving now.
///
/// The first report after a stop notice is ignored, because the report may contain probe results from before the notice.
/// Storing these results would send callers to the stopping proxy again, and the proxy would exit before its next report.
/// Another replica may have received the notice, so this function infers the notice: `was_serving` is true, but the stored
/// Dataplane is no longer serving.
async fn store_report(
    shared: &SharedContext,
    reporter: &Reporter<'_>,
    report: &[ClusterEndpointsHealth],
    was_serving: bool,
) -> bool {
    let mut serves = false;
    let change = |stored: &Dataplane| {
        let changed = after_report(stored, report).filter(|_| is_serving(stored) || !was_serving);
        serves = is_serving(changed.as_ref().unwrap_or(stored));
        changed
    };
    update(shared, reporter, change).await;
    serves
}

fn is_serving(dataplane: &Dataplane) -> bool {
    dataplane.inbounds().iter().any(Inbound::is_ready)
}

/// Reads the first message: the proxy's id and metadata.
async fn read_first_message(
    requests: &mut Streaming<HealthMessage>,
) -> Result<Option<(ProxyId, ProxyMetadata)>, Status> {
    let Some(first) = requests.message().await? else { return Ok(None) };
    let HealthRequest { node } =
        first.request.ok_or_else(|| Status::unknown("HDS request must have a valid Proxy Id"))?;
    let node = node.unwrap_or_default();
    let id = ProxyId::parse(&node.id)
        .map_err(|error| Status::unknown(format!("HDS request must have a valid Proxy Id: {error}")))?;
    let metadata = node.json().and_then(|raw| ProxyMetadata::parse(&raw.map_or(Value::Null, Value::Object)));
    Ok(Some((id, metadata.map_err(|error| Status::invalid_argument(error.to_string()))?)))
}
