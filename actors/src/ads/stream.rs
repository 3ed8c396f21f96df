//! Admits a stream and starts its actor.

use std::sync::Arc;

use http::HeaderMap;
use hyper::body::Body as HttpBody;
use server::http::ConnectionDrain;
use server::limits::{Client, LogLimit};
use tonic::Status;
use tracing::{info, warn};

use crate::admission::{HeaderToken, StreamCounts, admit, admit_local, record_refusal, record_unread_refusal};
use crate::authentication::Authentication;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, PresentedToken};
use crate::dataplane::{DataplaneActor, Delivery};
use crate::ingress_feed::{EnvoyStream, EnvoyStreams, ReplicaFeed};
use crate::proxy_id::ProxyId;
use crate::transport::{Outgoing, OutgoingSender, RequestReader, WireRequest, short_status, unauthenticated};

/// Maximum size of a request in bytes: enough for `initial_resource_versions` with 50,000 resources.
const REQUEST_LEN_MAX: usize = 8 * 1024 * 1024;

static REFUSALS: LogLimit = LogLimit::for_refusals();

/// The kind of client that opened a stream.
pub(super) enum Peer {
    Proxy,
    /// An ingress replica, on behalf of its Envoy.
    Replica,
    /// This process is an ingress replica, and the client is its local Envoy.
    LocalEnvoy(EnvoyStreams),
}

impl Peer {
    fn delivery(self, shared: &SharedContext, id: &ProxyId, first: &WireRequest, out: &OutgoingSender) -> Delivery {
        match self {
            Self::Proxy => Delivery::Direct,
            Self::Replica => {
                Delivery::ToReplica(Box::new(ReplicaFeed::start(shared, Arc::clone(&id.name), out.clone())))
            }
            Self::LocalEnvoy(envoys) => {
                let (reports, progress) = tokio::sync::watch::channel(Default::default());
                envoys.send_replace(Some(EnvoyStream { node: first.node.clone(), progress }));
                Delivery::FromReplica(reports)
            }
        }
    }
}

/// A newly opened stream, of which only the request headers have been received.
pub(super) struct Opened<B> {
    pub(super) peer: Peer,
    pub(super) client: Client,
    pub(super) connection: ConnectionDrain,
    pub(super) headers: HeaderMap,
    /// The request body, which is still unread.
    pub(super) requests: B,
}

/// Admits the proxy and starts its actor, or ends the stream with the reason for the rejection.
pub(super) async fn serve<B>(shared: Arc<SharedContext>, opened: Opened<B>, out: OutgoingSender)
where
    B: HttpBody<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let Opened { peer, client, connection, headers, requests } = opened;
    let presented = match PresentedToken::from_headers(&headers, clock::now()) {
        Ok(presented) => presented,
        Err(error) => return refuse(&out, "", error).await,
    };
    drop(headers);
    // Requests can be large, so none is decoded while Kubernetes reviews the token.
    let token = match client.with_timeout(check_token(&shared, &client, &presented, out.closed())).await {
        Ok(Ok(token)) => token,
        Ok(Err(error)) => return refuse(&out, "", error).await,
        Err(why) => return end(&out, unauthenticated(why)).await,
    };
    let is_anonymous = matches!(token, HeaderToken::Invalid);
    let _authenticated = (!is_anonymous).then(|| client.authenticated_stream());
    let mut start_permit = None;
    if !is_anonymous {
        tokio::select! {
            biased;
            () = out.closed() => return,
            () = shared.draining.cancelled() => return,
            permit = shared.start_permits.clone().acquire() => start_permit = permit,
        }
    }
    let read = read_first(&client, is_anonymous, requests);
    let (requests, first) = match shared.draining.run_until_cancelled(read).await {
        Some(Ok(Some(read))) => read,
        Some(Ok(None)) | None => return,
        Some(Err(status)) => {
            record_unread_refusal(&shared, &presented);
            return end(&out, status).await;
        }
    };
    // Wait until the local store is up to date. Otherwise this control plane could lag behind its Raft peers, and overwrite the
    // ingress replica's state with older state.
    if matches!(peer, Peer::Replica)
        && !is_anonymous
        && let Err(error) = shared.store.consistent().await
    {
        return end(&out, Status::unavailable(format!("the control plane has no quorum: {error}"))).await;
    }
    let admitted = match peer {
        Peer::Proxy | Peer::Replica => {
            Box::pin(admit(&shared, Arc::clone(&presented), &first, &token, out.closed())).await
        }
        Peer::LocalEnvoy(_) => admit_local(&shared, Arc::clone(&presented), &first).await,
    };
    match admitted {
        Ok(mut admitted) => {
            shared.admission_rate.admissions.record();
            admitted.slot.id.record_in_span();
            admitted.slot.connection = connection;
            admitted.slot.departure.peer = Some(client.peer());
            let counted = StreamCounts::new(start_permit, token, client.authenticated_stream());
            info!(proxy = %admitted.slot.id, stream = admitted.slot.stream, standby = admitted.slot.is_standby.then_some(true), "connected");
            let delivery = peer.delivery(&shared, &admitted.slot.id, &first, &out);
            DataplaneActor::start(&shared, admitted, first, requests, out, counted, delivery);
        }
        Err(error) => {
            let node = first.node.as_ref().map_or("", |node| &node.id);
            record_refusal(&shared, &presented, node, &error);
            refuse(&out, node, error).await;
        }
    }
}

/// Checks the token of a stream. TokenReviews wait in a queue that is fair among client addresses. A waiting review is dropped
/// when `closed` resolves. A review that has started is not cancelled, because the Kubernetes API server would still process
/// it.
async fn check_token(
    shared: &SharedContext,
    client: &Client,
    presented: &PresentedToken,
    closed: impl Future<Output = ()>,
) -> Result<HeaderToken, AdmissionError> {
    let Authentication::ServiceAccount(_) = presented.authentication(&shared.settings) else {
        return HeaderToken::check(shared, presented).await;
    };
    let address = client.address().to_string();
    let _permit = tokio::select! {
        biased;
        () = closed => return Err(AdmissionError::Closed),
        permit = shared.token_reviews.wait(&address) => permit,
    };
    HeaderToken::check(shared, presented).await
}

/// Reads the first request, which identifies the proxy, and returns it together with the reader for later requests. `None` if
/// the stream ends before the first request.
async fn read_first<B>(
    client: &Client,
    is_anonymous: bool,
    body: B,
) -> Result<Option<(RequestReader, WireRequest)>, Status>
where
    B: HttpBody<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    // A proxy that reconnects lists all its resources, so its first request is large. The request of an anonymous client is
    // read only to explain the rejection, and has a lower size limit.
    let length_max = if is_anonymous { client.message_bytes() } else { REQUEST_LEN_MAX };
    let mut requests = RequestReader::new(tonic::body::Body::new(body), length_max);
    let read = requests.next();
    let first = if is_anonymous { client.first_message(read).await } else { client.with_timeout(read).await };
    if matches!(&first, Ok(Err(status)) if status.code() == tonic::Code::OutOfRange) {
        client.count_too_long();
    }
    Ok(first.map_err(unauthenticated)??.map(|first| (requests, first)))
}

/// Ends the stream of a proxy that is not admitted.
async fn refuse(out: &OutgoingSender, node: &str, error: AdmissionError) {
    if let AdmissionError::Closed = error {
        return;
    }
    let proxy = ProxyId::parse(node).map_or_else(|_| String::new(), |id| id.to_string());
    if REFUSALS.allows() {
        warn!(proxy, %error, "stream rejected");
    }
    metrics::counter!("xds_streams_refused").increment(1);
    end(out, error.into()).await;
}

async fn end(out: &OutgoingSender, status: Status) {
    // The proxy may have closed the stream already.
    drop(out.send(Box::new(Outgoing::End(short_status(status)))).await);
}
