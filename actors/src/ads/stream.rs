//! Admits a stream and starts its actor.

use std::net::IpAddr;
use std::sync::{Arc, Weak};

use http::HeaderMap;
use http_body_util::BodyExt;
use hyper::body::Body as HttpBody;
use limits::{AuthenticatedStream, Client, LogLimit, Requester, Reservation, SharesByKey, Unauthenticated};
use model::Timestamp;
use tonic::Status;
use tracing::{info, warn};

use super::request::WireRequest;
use super::request_reader::RequestReader;
use super::response_body::{CountedToken, Outgoing, OutgoingSender, short_status};
use super::stream_memory::StreamMemory;
use crate::admission::{AdmissionError, Authentication, HeaderToken, PresentedToken, admit};
use crate::context::{CHANGE_COST, SharedContext};
use crate::dataplane::DataplaneActor;
use crate::proxy_id::ProxyId;

/// Maximum size of a request in bytes: enough for the initial versions of 50,000 resources.
const REQUEST_LEN_MAX: usize = 8 * 1024 * 1024;

/// About the memory of a stream that has sent nothing, in bytes.
pub(crate) const STREAM_BYTES: usize = 16 << 10;

static REFUSALS: LogLimit = LogLimit::for_refusals();

/// A stream that has sent its headers.
pub(super) struct Opened<B> {
    pub(super) client: Client,
    pub(super) headers: HeaderMap,
    /// The body with its requests. Nothing of it was read.
    pub(super) requests: B,
    pub(super) counted: CountedToken,
}

/// What counts an admitted stream for its token and its connection, until it is dropped.
pub(crate) struct StreamCounts {
    pub(crate) token: CountedToken,
    pub(crate) memory: StreamMemory,
    _authenticated: AuthenticatedStream,
}

/// Admits the proxy and starts its actor, or ends the stream with the reason.
pub(super) async fn serve<B>(shared: Arc<SharedContext>, opened: Opened<B>, out: OutgoingSender)
where
    B: HttpBody<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let Opened { client, headers, requests, counted } = opened;
    let presented = match PresentedToken::of(&headers, Timestamp::now()) {
        Ok(presented) => presented,
        Err(error) => return refuse(&out, "", error).await,
    };
    drop(headers);
    // Requests can be large, so none is decoded while the cluster is asked about the token.
    let token = match client.in_time(check_token(&shared, &client, &presented, out.closed())).await {
        Ok(Ok(token)) => counted.get_or_init(|| token),
        Ok(Err(error)) => return refuse(&out, "", error).await,
        Err(why) => return end(&out, unauthenticated(why)).await,
    };
    if !matches!(token, HeaderToken::Invalid) {
        // Its first request is large, and need not wait behind those of strangers.
        identify(&client, token.proxy());
    }
    if let Some(proxy) = token.proxy() {
        shared.budget_of(proxy).spend(CHANGE_COST).await;
    }
    // One token can open many streams that finish no request, or that wait for their admission.
    let reservation = (!matches!(token, HeaderToken::Invalid)).then(|| Arc::new(client.reserve(STREAM_BYTES)));
    let memory = StreamMemory::new(client.clone());
    let read = read_first(&client, reservation.as_ref(), memory.clone(), requests);
    let (requests, first) = match shared.draining.run_until_cancelled(read).await {
        Some(Ok(Some(read))) => read,
        Some(Ok(None)) | None => return,
        Some(Err(status)) => return end(&out, status).await,
    };
    if let Some(reservation) = &reservation {
        reservation.grow(first.decoded_len());
    }
    match admit(&shared, presented, &first, token, out.closed()).await {
        Ok(admitted) => {
            let authenticated = client.authenticated_stream(shared.budget(&admitted.slot.id));
            let counted = StreamCounts { token: counted, memory, _authenticated: authenticated };
            info!(proxy = %admitted.slot.id, stream = admitted.slot.stream, "connected");
            DataplaneActor::start(&shared, admitted, first, requests, out, counted);
        }
        Err(error) => refuse(&out, first.node.as_ref().map_or("", |node| &node.id), error).await,
    }
}

/// Checks the token of a stream. Addresses take turns to ask the cluster, and a stream waits only until `closed` ends. A question
/// that was asked is not cancelled: the cluster would work on it all the same.
async fn check_token(
    shared: &SharedContext,
    client: &Client,
    presented: &PresentedToken,
    closed: impl Future<Output = ()>,
) -> Result<HeaderToken, AdmissionError> {
    static REVIEWS: SharesByKey<IpAddr, 5> = SharesByKey::new();
    let Authentication::ServiceAccount(_) = shared.settings.authentication else {
        return HeaderToken::check(shared, presented).await;
    };
    let (_waiting, reviews) = (client.reserve(STREAM_BYTES), REVIEWS.of(&client.address()));
    let _permit = tokio::select! {
        biased;
        () = closed => return Err(AdmissionError::Closed),
        permit = reviews.acquire() => permit,
    };
    HeaderToken::check(shared, presented).await
}

/// Counts the turns and the memory of a client with a valid token: by the proxy that it names, or else by its address.
/// Returns that name.
pub(crate) fn identify(client: &Client, proxy: Option<&str>) -> String {
    let name = proxy.map_or_else(|| client.address().to_string(), str::to_owned);
    client.identify(Requester::User(name.as_str().into()));
    name
}

/// The requests of a stream, and the first of them, which says who it is. `None` when there is none. A stranger
/// has no reservation.
async fn read_first<B>(
    client: &Client,
    reservation: Option<&Arc<Reservation>>,
    memory: StreamMemory,
    body: B,
) -> Result<Option<(RequestReader, WireRequest)>, Status>
where
    B: HttpBody<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    // A proxy with a token may send a large first request when it reconnects. For others the limit is small, and they
    // receive the reason when they are rejected.
    let is_stranger = reservation.is_none();
    let length_max = if is_stranger { client.message_bytes() } else { REQUEST_LEN_MAX };
    let counted = reservation.map_or_else(Weak::new, Arc::downgrade);
    let body = body.map_frame(move |frame| {
        let len = frame.data_ref().map_or(0, bytes::Bytes::len);
        if let Some(reservation) = counted.upgrade() {
            reservation.grow(len);
        }
        memory.read(len);
        frame
    });
    let mut requests = RequestReader::new(tonic::body::Body::new(body), length_max);
    let read = requests.next();
    let first = if is_stranger { client.first_message(read).await } else { client.in_time(read).await };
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
    metrics::counter!(crate::metrics::STREAMS_REFUSED).increment(1);
    end(out, error.into()).await;
}

/// What the client is told.
pub(crate) fn unauthenticated(why: Unauthenticated) -> Status {
    match why {
        Unauthenticated::Late(_) => Status::deadline_exceeded(why.to_string()),
        Unauthenticated::Displaced => Status::resource_exhausted(why.to_string()),
    }
}

async fn end(out: &OutgoingSender, status: Status) {
    // The proxy may have closed the stream already.
    drop(out.send(Box::new(Outgoing::End(short_status(status)))).await);
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures::FutureExt;
    use futures::stream::{StreamExt, iter, pending};
    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use limits::{Gate, GateLimits};

    use super::*;

    #[tokio::test]
    async fn an_unfinished_first_request_counts_as_memory_of_its_token() {
        for (len, is_closed) in [(1 << 10, false), (2 << 20, true)] {
            let gate = Gate::new("test", GateLimits { user_bytes: 1 << 20, ..GateLimits::default() });
            let connection = gate.admit((), [10, 0, 0, 1].into()).unwrap();
            let client = connection.client();
            client.identify(Requester::User("web".into()));
            let reservation = Arc::new(client.reserve(STREAM_BYTES));
            // The header announces 4 MiB.
            let start = Bytes::from([&[0, 0, 64, 0, 0][..], &vec![0; len]].concat());
            let body = StreamBody::new(iter([Ok::<_, Status>(Frame::data(start))]).chain(pending()));
            let memory = StreamMemory::new(client.clone());
            assert!(read_first(client, Some(&reservation), memory, body).now_or_never().is_none());
            assert_eq!(client.clone().closed().now_or_never().is_some(), is_closed);
        }
    }
}
