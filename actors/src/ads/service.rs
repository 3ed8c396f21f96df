//! The gRPC methods. Each stream gets its own actor.

use std::convert::Infallible;
use std::future::Ready;
use std::sync::Arc;
use std::task::{Context, Poll};

use hyper::body::Body as HttpBody;
use server::http::ConnectionDrain;
use server::limits::Client;
use tokio::sync::mpsc;
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic::server::NamedService;
use tonic::{Status, body::Body};
use tracing::Instrument;
use tracing::field::Empty;

use super::stream::{self, Peer};
use crate::context::SharedContext;
use crate::ingress_feed::{EnvoyStreams, REPLICATE, ReplicaFeed};
use crate::transport::{OutgoingBody, ResponseEncoding};

const DELTA: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
const STATE_OF_THE_WORLD: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";

/// Maximum number of queued responses. A session has at most one unanswered response per type, so a
/// well-behaved proxy never fills the queue.
const OUTGOING_LEN_MAX: usize = 12;

/// The aggregated discovery service for delta streams, as a gRPC service.
#[derive(Clone)]
pub struct AdsService {
    shared: Arc<SharedContext>,
    /// Set only when this process is an ingress replica. Passes each new stream of the local Envoy to the task that replicates
    /// resources from the control plane (the follower).
    local: Option<EnvoyStreams>,
}

impl AdsService {
    pub(crate) fn new(shared: Arc<SharedContext>) -> Self {
        Self { shared, local: None }
    }

    pub(crate) fn for_replica(shared: Arc<SharedContext>, envoys: EnvoyStreams) -> Self {
        Self { shared, local: Some(envoys) }
    }

    fn open<B>(&self, peer: Peer, request: http::Request<B>) -> http::Response<Body>
    where
        B: HttpBody<Data = bytes::Bytes> + Send + 'static,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let (parts, requests) = request.into_parts();
        let client = parts.extensions.get::<Client>().cloned().unwrap_or_default();
        let (out, responses) = mpsc::channel(OUTGOING_LEN_MAX);
        let connection = parts.extensions.get::<ConnectionDrain>().cloned().unwrap_or_default();
        let encoding = ResponseEncoding::negotiate(&parts.headers);
        let instance_id = Arc::clone(&self.shared.settings.instance_id);
        let body = OutgoingBody::new(responses, instance_id, encoding, connection.clone());
        let opened = stream::Opened { peer, client, connection, headers: parts.headers, requests };
        let span = tracing::info_span!(parent: None, "xds", mesh = Empty, dataplane = Empty);
        self.shared.spawn_here(stream::serve(Arc::clone(&self.shared), opened, out).instrument(span));
        let mut response = http::Response::new(Body::new(body));
        response.headers_mut().insert(http::header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
        encoding.add_header(response.headers_mut());
        response
    }
}

impl std::fmt::Debug for AdsService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdsService").finish_non_exhaustive()
    }
}

impl NamedService for AdsService {
    const NAME: &'static str = "envoy.service.discovery.v3.AggregatedDiscoveryService";
}

impl<B> tower::Service<http::Request<B>> for AdsService
where
    B: HttpBody<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let response = match request.uri().path() {
            DELTA => self.open(self.local.clone().map_or(Peer::Proxy, Peer::LocalEnvoy), request),
            REPLICATE if self.local.is_none() => match ReplicaFeed::refusal(&self.shared) {
                Some(status) => status.into_http(),
                None => self.open(Peer::Replica, request),
            },
            STATE_OF_THE_WORLD => {
                Status::unimplemented("state-of-the-world xDS is not served, use api_type DELTA_GRPC").into_http()
            }
            _ => Status::unimplemented("no such method").into_http(),
        };
        std::future::ready(Ok(response))
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

    use async_trait::async_trait;
    use futures::future::poll_fn;
    use hyper::body::Frame;
    use model::Timestamp;
    use store::MemoryStore;
    use tokio::task::LocalSet;
    use tower::Service;

    use super::*;
    use crate::{ActorSettings, Authentication, ControlPlane, ReviewError, ReviewedAccount, TokenReviewer};

    /// A fake Kubernetes API server that takes one second for each TokenReview, and then rejects the token.
    #[derive(Debug, Default)]
    struct Refusing {
        questions: AtomicUsize,
    }

    #[async_trait]
    impl TokenReviewer for Refusing {
        async fn review(&self, _: &str, _: Timestamp) -> Result<ReviewedAccount, ReviewError> {
            self.questions.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            Err(ReviewError::Refused("unknown token".to_owned()))
        }
    }

    /// A request body that records whether it has been read.
    struct Requests(Arc<AtomicBool>);

    impl HttpBody for Requests {
        type Data = bytes::Bytes;
        type Error = Infallible;

        fn poll_frame(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<bytes::Bytes>, Infallible>>> {
            self.0.store(true, Ordering::Relaxed);
            Poll::Ready(None)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_read_before_the_cluster_accepts_the_token() {
        let authentication = Authentication::ServiceAccount(Arc::new(Refusing::default()));
        let settings = ActorSettings { authentication, ..ActorSettings::default() };
        let is_read = Arc::new(AtomicBool::new(false));
        let request = http::Request::post(DELTA).body(Requests(Arc::clone(&is_read))).unwrap();
        let answer = async {
            let mut ads = ControlPlane::start_local(Arc::new(MemoryStore::new()), settings).ads();
            let mut body = ads.call(request).await.unwrap().into_body();
            poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await.unwrap().unwrap().into_trailers().unwrap()
        };
        let trailers = LocalSet::new().run_until(answer).await;
        let status = Status::from_header_map(&trailers).unwrap();
        assert_eq!(status.message(), "authentication failed: unknown token");
        assert!(!is_read.load(Ordering::Relaxed));
    }

    #[tokio::test(start_paused = true)]
    async fn the_cluster_is_not_asked_about_streams_that_have_ended() {
        let cluster = Arc::new(Refusing::default());
        let authentication = Authentication::ServiceAccount(Arc::clone(&cluster) as _);
        let settings = ActorSettings { authentication, ..ActorSettings::default() };
        let streams = async {
            let mut ads = ControlPlane::start_local(Arc::new(MemoryStore::new()), settings).ads();
            let mut open = || ads.call(http::Request::post(DELTA).body(Requests(Arc::default())).unwrap());
            (0..100).for_each(|_| drop(open()));
            let mut last = open().await.unwrap().into_body();
            poll_fn(|cx| Pin::new(&mut last).poll_frame(cx)).await;
        };
        LocalSet::new().run_until(streams).await;
        assert_eq!(cluster.questions.load(Ordering::Relaxed), 1);
    }
}
