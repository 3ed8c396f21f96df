//! Connects each ADS stream of Envoy to the control plane, or to the cache while Envoy has no configuration.

use std::sync::Arc;
use std::time::Duration;

use background::Backoff;
use bytes::Bytes;
use control_plane_client::{StreamStatus, is_refusal};
use envoy_process::confinement::LogFiles;
use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use futures::{Stream, StreamExt};
use generation::Generation;
use health::readiness::Readiness;
use prost::Message;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use crate::address_table::AddressTableReader;
use crate::cache::{CacheUpdates, CacheUse, ConfigRecorder};
use crate::calls::CallReporter;
use crate::codec::AdsCall;
use crate::messages::{DiscoveryRequest, DiscoveryResponse, ENDPOINTS, LISTENERS};
use crate::reloads::ListenerEdits;
use crate::spire::SpireRelay;
use crate::upstream::{XdsConnection, XdsDialer};

/// The pauses between connections. They grow while no response arrives.
const RECONNECT_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(500), Duration::from_secs(5)).with_jitter(0.0, 1.0);
/// How long Envoy's stream waits for the first connection after a loss. While it waits, Envoy reports that it is connected.
const CONNECTION_WAIT: Duration = Duration::from_secs(1);
/// How long a starting proxy that has a cache waits for the first response of a control plane that has sent its bootstrap.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long Envoy may take to answer the last responses of a control plane that is gone.
const LAST_ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// If Envoy has answered its listeners, and requests nothing for this long, it tries the control plane again.
const REPLAY_IDLE: Duration = Duration::from_millis(200);
/// An Envoy that makes no progress with the cache for this long tries the control plane again.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(60);

/// Serves one stream at a time.
pub(crate) struct AdsRelay {
    pub(crate) calls: UnboundedReceiver<AdsCall>,
    pub(crate) dialer: XdsDialer,
    pub(crate) connection: watch::Sender<Option<XdsConnection>>,
    pub(crate) listeners: watch::Sender<()>,
    pub(crate) status: StreamStatus,
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) recorder: ConfigRecorder,
    pub(crate) addresses: AddressTableReader,
    pub(crate) edits: ListenerEdits,
    pub(crate) logs: LogFiles,
    pub(crate) spire: SpireRelay,
    pub(crate) reporter: CallReporter,
    pub(crate) cache: CacheUpdates,
    /// `None` once Envoy has a configuration, or was refused.
    pub(crate) fallback: Option<CacheUse>,
}

/// How an attempt to connect Envoy to the control plane has ended.
struct Attempt {
    status: Status,
    was_served: bool,
}

impl AdsRelay {
    /// Runs as long as the socket.
    pub(crate) async fn run(mut self) -> Option<()> {
        if let Some(why) = self.fallback.as_mut().and_then(|fallback| fallback.outage.take()) {
            self.status.report_closed(Code::Unavailable, &why);
            self.replay(&why).await?;
        }
        let mut backoff = RECONNECT_BACKOFF;
        let mut pause = Duration::ZERO;
        let mut wait = CONNECTION_WAIT;
        loop {
            let phase = Generation::current().phase();
            let Attempt { status, was_served } = self.attempt(pause, wait).await?;
            self.connection.send_replace(None);
            self.status.report_closed(status.code(), status.message());
            // The control plane limits the first request of a proxy with an invalid token.
            if is_refusal(status.code()) || status.code() == Code::OutOfRange {
                self.fallback = None;
                self.recorder.discard_change();
                self.cache.delete_at(Instant::now(), "the control plane has refused the stream".to_owned());
            }
            self.replay(status.message()).await?;
            if was_served {
                backoff.reset();
            }
            (pause, wait) = (backoff.next_pause(), if was_served { CONNECTION_WAIT } else { Duration::ZERO });
            if self.dialer.follow_move(&status) && was_served || phase != Generation::current().phase() {
                pause = Duration::ZERO;
            }
        }
    }

    /// Connects after `pause`. Envoy's streams are rejected after `wait`, until there is a connection.
    async fn attempt(&mut self, pause: Duration, wait: Duration) -> Option<Attempt> {
        let connect = async {
            sleep(pause).await;
            Box::pin(self.dialer.connect()).await
        };
        let reject = async {
            sleep(wait).await;
            while let Some(call) = self.calls.next().await {
                call.send(Err(Status::unavailable("kuma-dp is not connected to the control plane")));
            }
        };
        let connected = tokio::select! {
            connected = connect => connected,
            () = reject => return None,
        };
        let connection = match connected {
            Ok(connection) => connection,
            Err(error) => {
                return Some(Attempt { status: Status::unavailable(format!("{error:#}")), was_served: false });
            }
        };
        let mut call = self.calls.next().await?;
        self.connection.send_replace(Some(connection.clone()));
        self.status.is_open.send_replace(true);
        let attempt = self.forward(&mut call, connection).await;
        while self.recorder.awaits_answer()
            && let Ok(Some(Ok(request))) = timeout(LAST_ANSWER_TIMEOUT, call.requests.next()).await
        {
            self.record(&request).await;
        }
        call.send(Err(Status::new(attempt.status.code(), attempt.status.message())));
        self.reporter.end_stream();
        self.recorder.end_stream();
        self.save().await;
        Some(attempt)
    }

    /// Forwards messages until either side ends the stream. An ACK follows the write to the cache, so a change that the control
    /// plane reports as applied survives a crash.
    async fn forward(&mut self, call: &mut AdsCall, connection: XdsConnection) -> Attempt {
        // Kuma 2 can use the state-of-the-world protocol, which is not cached.
        let is_delta = call.is_delta();
        let (requests, receiver) = unbounded();
        let standby_key = connection.standby_key;
        let mut responses = connection.call(call.method.clone(), follow_workers(receiver, Arc::clone(&self.readiness)));
        let readiness = Arc::clone(&self.readiness);
        let mut frozen = Box::pin(readiness.wait_until_frozen());
        let mut was_served = false;
        let status = loop {
            tokio::select! {
                request = call.requests.next() => {
                    let Some(Ok(request)) = request else { break Status::unavailable("Envoy has closed its stream") };
                    if is_delta {
                        self.record(&request).await;
                        self.remove_gate(call);
                    } else {
                        self.listeners.send_replace(());
                    }
                    // If this fails, the responses end with the reason.
                    drop(requests.unbounded_send(request));
                }
                response = responses.next() => {
                    let response = match response {
                        Some(Ok(response)) if self.reporter.take_request(&response) => continue,
                        Some(Ok(response)) => response,
                        Some(Err(status)) => break status,
                        None => break Status::unavailable("the control plane has closed the stream"),
                    };
                    if !std::mem::replace(&mut was_served, true) {
                        self.readiness.set_cached(None);
                    }
                    // Decoding a slice copies each resource, so that none keeps a whole message in memory.
                    if is_delta && let Ok(decoded) = DiscoveryResponse::decode(&*response) {
                        self.recorder.record_response(decoded);
                    }
                    let response = self.logs.edit_response(response);
                    let response = if is_delta { self.spire.edit_response(response) } else { response };
                    call.send(Ok(if is_delta { self.edits.apply(response, Generation::current().phase()) } else { response }));
                }
                () = &mut frozen => break Status::unavailable("Envoy does not answer"),
                report = self.reporter.next_report() => drop(requests.unbounded_send(report)),
                () = Generation::current().role_changed(standby_key) => break Status::cancelled("the proxy reloads"),
                () = sleep(FIRST_RESPONSE_TIMEOUT), if !was_served && self.fallback.is_some() => {
                    break Status::unavailable("the control plane sends no configuration");
                }
            }
        };
        Attempt { status, was_served }
    }

    async fn record(&mut self, request: &Bytes) {
        if let Ok(request) = DiscoveryRequest::decode(&**request) {
            self.note_request(&request);
            self.save().await;
        }
    }

    fn note_request(&mut self, request: &DiscoveryRequest) {
        self.edits.check_request(request);
        self.recorder.record_request(request);
        self.addresses.update(&self.recorder);
        if request.type_url == LISTENERS {
            self.listeners.send_replace(());
        }
        self.readiness.set_rejection(self.recorder.find_blocking_rejection());
    }

    fn remove_gate(&mut self, call: &AdsCall) {
        if self.recorder.is_complete()
            && let Some(response) = self.edits.remove_gate(Generation::current().phase())
        {
            call.send(Ok(response));
        }
    }

    async fn save(&mut self) {
        if self.recorder.has_listeners() {
            self.fallback = None;
        }
        if let Some(change) = self.recorder.take_change() {
            self.cache.save(change).await;
        }
    }

    /// Serves the next stream from the cache, if Envoy needs that. Then it closes the stream, so Envoy is in the same state as
    /// one that has lost its control plane.
    async fn replay(&mut self, why: &str) -> Option<()> {
        let is_valid = |fallback: &CacheUse| fallback.expiry.is_none_or(|expiry| clock::now() < expiry);
        let Some(fallback) = self.fallback.take().filter(is_valid) else { return Some(()) };
        let until = fallback.expiry.map(|at| format!(", whose certificate expires at {at}")).unwrap_or_default();
        let notice = format!("running from the cached configuration{until}");
        tracing::warn!("{notice}: {}", model::printable(why));
        self.readiness.set_cached(Some(notice));
        let mut call = self.calls.next().await?;
        let mut replay = fallback.replay.clone();
        let mut is_complete = false;
        while let Ok(Some(Ok(request))) =
            timeout(if is_complete { REPLAY_IDLE } else { REPLAY_TIMEOUT }, call.requests.next()).await
            && let Ok(request) = DiscoveryRequest::decode(request)
        {
            self.note_request(&request);
            for response in replay.answer(&request) {
                let encoded = self.spire.edit_response(self.logs.edit_response(response.encode_to_vec().into()));
                call.send(Ok(self.edits.apply(encoded, Generation::current().phase())));
                self.recorder.record_response(response);
            }
            self.remove_gate(&call);
            is_complete = self.recorder.has_listeners() && !self.recorder.awaits_answer();
        }
        call.send(Err(Status::unavailable("kuma-dp has sent the cached configuration")));
        self.recorder.end_stream();
        self.recorder.discard_change();
        self.fallback = (!is_complete || self.readiness.is_envoy_waiting().await).then_some(fallback);
        Some(())
    }
}

/// Delays each answer until Envoy's workers use the change, because its main thread answers before that. No step of the control
/// plane depends on endpoints, and they change often.
fn follow_workers(requests: impl Stream<Item = Bytes>, readiness: Arc<Readiness>) -> impl Stream<Item = Bytes> {
    requests.then(move |request| {
        let readiness = Arc::clone(&readiness);
        async move {
            if DiscoveryRequest::decode(request.clone())
                .is_ok_and(|it| !it.nonce.is_empty() && it.type_url != ENDPOINTS)
            {
                readiness.wait_for_workers().await;
            }
            request
        }
    })
}
