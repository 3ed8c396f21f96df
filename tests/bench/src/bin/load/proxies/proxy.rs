//! One simulated proxy: the model of Envoy on a real stream.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use background::Backoff;
use bytes::Bytes;
use call_stats::{ReportEnvelope, ReportRequest};
use envoy_model::{Envoy, Type};
use envoy_types::pb::envoy::service::discovery::v3::DeltaDiscoveryRequest;
use futures::channel::mpsc::UnboundedSender;
use tokio::sync::watch;

use super::board::Board;
use super::calls::build_report;
use super::goal::TrackedGoal;
use super::messages::Role;
use super::node::{build_bootstrap_request, build_proxy_query, node};
use super::stream::{Dialer, StreamEnd, check_service, encode};
use super::wire::{Decoder, Received};
use crate::mesh::{Mesh, service_of};

/// That of `kuma-dp`.
const RECONNECT_BACKOFF: Backoff =
    Backoff::new(Duration::from_millis(500), Duration::from_secs(5)).with_jitter(0.0, 1.0);

/// The state of a proxy. It survives a reconnect.
pub(super) struct Proxy {
    mesh: Mesh,
    pod: usize,
    role: Role,
    board: Arc<Board>,
    envoy: Envoy,
    decoder: Arc<Decoder>,
    backoff: Backoff,
    /// The types that the stream needs an answer for until it counts as served.
    awaited: Vec<Type>,
    /// Whether it has all instances of each service.
    is_complete: BTreeMap<usize, bool>,
    /// Whether it has yet to get the listener of each service. `None` when it is configured.
    is_missing: Option<Vec<bool>>,
    unanswered: Vec<Unanswered>,
}

/// A response whose ACK waits, because clusters are warming.
struct Unanswered {
    ty: Type,
    nonce: String,
    bytes: usize,
    matches: Vec<(Arc<TrackedGoal>, usize)>,
}

impl Proxy {
    pub(super) fn new(mesh: Mesh, pod: usize, role: Role, board: Arc<Board>, decoder: Arc<Decoder>) -> Self {
        Self {
            mesh,
            pod,
            role,
            board,
            envoy: Envoy::impatient().with_runtime("system_grants"),
            decoder,
            backoff: RECONNECT_BACKOFF,
            awaited: Vec::new(),
            is_complete: BTreeMap::new(),
            is_missing: Some((0..mesh.services).map(|to| role != Role::Probe && mesh.reaches(pod, to)).collect()),
            unanswered: Vec::new(),
        }
    }

    /// Connects, and reconnects whenever the stream ends.
    pub(super) async fn run(mut self, dialer: Arc<Dialer>, token: String) {
        if self.role == Role::Registering {
            Box::pin(self.fetch_bootstrap(&dialer, &token)).await;
        }
        let mut target: Option<String> = None;
        for attempt in 0.. {
            self.awaited = vec![Type::Cluster, Type::Listener];
            let Err(error) = self.run_stream(&dialer, attempt, target.as_deref(), &token).await;
            self.board.progress().served -= usize::from(self.awaited.is_empty());
            self.board.record_failed_stream(self.pod, &error);
            // These are not sent again, because the next stream begins with their versions.
            for applied in self.unanswered.drain(..) {
                self.board.record_ack(self.pod, applied.ty, applied.bytes, &applied.matches);
            }
            target = error.downcast_ref().and_then(StreamEnd::find_target).map(str::to_owned);
            if target.is_none() {
                tokio::time::sleep(self.backoff.next_pause()).await;
            }
        }
    }

    async fn fetch_bootstrap(&mut self, dialer: &Dialer, token: &str) {
        let request = build_bootstrap_request(self.mesh, self.pod, token);
        for attempt in 0.. {
            match dialer.fetch_bootstrap(self.pod, attempt, &request).await {
                Ok((status, _)) if status.is_success() => return,
                Ok((status, text)) if status.is_client_error() && status != hyper::StatusCode::TOO_MANY_REQUESTS => {
                    self.board.fail(self.pod, &anyhow!("bootstrap: {text}"))
                }
                Ok((status, text)) => self.board.record_failed_stream(self.pod, &anyhow!("bootstrap: {status} {text}")),
                Err(error) => self.board.record_failed_stream(self.pod, &error),
            }
            tokio::time::sleep(self.backoff.next_pause()).await;
        }
    }

    async fn run_stream(
        &mut self,
        dialer: &Dialer,
        attempt: usize,
        target: Option<&str>,
        token: &str,
    ) -> Result<Infallible> {
        let first = || {
            let mut node = Some(node(self.mesh, self.pod, self.role));
            let requests = self.envoy.connect().into_iter();
            encode(requests.map(|request| DeltaDiscoveryRequest { node: node.take(), ..request.into() }))
        };
        let mut stream = Box::pin(dialer.open(self.pod, attempt, target, token, first)).await?;
        self.backoff.reset();
        let interval_s = AtomicU32::new(1);
        let report =
            send_reports(self.mesh, self.pod, self.board.is_busy.subscribe(), &interval_s, stream.requests.clone());
        let answer = async {
            loop {
                let (message, bytes) = stream.receive().await?;
                if let Some(request) = ReportRequest::from_response(&message) {
                    interval_s.store(request.interval_s, Ordering::Relaxed);
                    continue;
                }
                let was_starting = self.is_missing.is_some();
                let requests = self.answer(message, bytes).inspect_err(|error| self.board.fail(self.pod, error))?;
                if !requests.is_empty() {
                    stream.send(requests)?;
                }
                if was_starting && self.is_missing.is_none() && self.role == Role::Registering {
                    let client = stream.client.clone();
                    let query = build_proxy_query(self.mesh, self.pod);
                    let token = token.to_owned();
                    // A failed question changes nothing for `kuma-dp` either.
                    tokio::spawn(async move { check_service(client, &query, &token).await.ok() });
                }
            }
        };
        tokio::select! {
            ended = answer => ended,
            ended = report => ended,
        }
    }

    /// Applies a response, and returns the encoded requests that follow from it. `bytes` is its length on the network.
    fn answer(&mut self, message: Bytes, bytes: usize) -> Result<Bytes> {
        let received = self.decoder.decode(message)?;
        let requests = self.envoy.receive(&received.response);
        self.update_sample(&received);
        self.update_progress(&received);
        self.update_missing(&received);
        let matches = self.board.matches(self.pod, &received);
        self.unanswered.push(Unanswered { ty: received.response.ty, nonce: received.response.nonce, bytes, matches });
        for request in &requests {
            if let Some(error) = &request.error {
                bail!("Envoy would reject a response: {error}");
            }
            let is_answered =
                |sent: &mut Unanswered| sent.ty == request.ty && request.nonce.as_ref() == Some(&sent.nonce);
            for answered in self.unanswered.extract_if(.., is_answered) {
                self.board.record_ack(self.pod, answered.ty, answered.bytes, &answered.matches);
            }
        }
        encode(requests.into_iter().map(DeltaDiscoveryRequest::from))
    }

    fn update_progress(&mut self, received: &Received) {
        let mut progress = self.board.progress();
        if self.awaited == [received.response.ty] {
            progress.served += 1;
            progress.served_streams += 1;
        }
        self.awaited.retain(|ty| *ty != received.response.ty);
        for (service, is_complete) in received.services.iter().filter(|(to, _)| self.mesh.reaches(self.pod, *to)) {
            let was_complete = self.is_complete.insert(*service, *is_complete);
            progress.incomplete_services += usize::from(!is_complete);
            progress.incomplete_services -= usize::from(was_complete == Some(false));
            if was_complete == Some(true) && !is_complete {
                self.board.record_removal();
            }
        }
    }

    fn update_missing(&mut self, received: &Received) {
        let Some(is_missing) = &mut self.is_missing else { return };
        if received.response.ty == Type::Listener {
            for service in received.resources().filter_map(|(name, _)| service_of(name)) {
                is_missing[service] = false;
            }
        }
        if self.envoy.is_complete() && !is_missing.contains(&true) {
            self.is_missing = None;
            self.board.record_configured(self.pod);
        }
    }

    /// Two instances of one service and the last Pod keep their resources, which shows if they are shared wrongly.
    fn update_sample(&self, received: &Received) {
        if ![0, self.mesh.services, self.mesh.pods - 1].contains(&self.pod) {
            return;
        }
        let mut samples = self.board.samples();
        let ty = received.response.ty;
        let resources = &mut samples.entry(self.pod).or_default().0;
        resources.extend(received.resources().map(|(name, body)| ((ty, name.to_owned()), body.to_vec())));
        resources.retain(|(ty, name), _| self.envoy.version(*ty, name).is_some());
    }
}

/// Sends the same report again and again while the proxies are busy. They begin spread over the longest interval.
async fn send_reports(
    mesh: Mesh,
    pod: usize,
    mut is_busy: watch::Receiver<bool>,
    interval_s: &AtomicU32,
    requests: UnboundedSender<Bytes>,
) -> Result<Infallible> {
    loop {
        is_busy.wait_for(|is_busy| *is_busy).await?;
        tokio::time::sleep(
            Duration::from_secs(call_stats::REPORT_INTERVAL_MAX_S.into()).mul_f64(pod as f64 / mesh.pods as f64),
        )
        .await;
        let report = encode([ReportEnvelope { report: Some(build_report(mesh, pod)), request: None }].into_iter())?;
        while *is_busy.borrow() {
            requests.unbounded_send(report.clone())?;
            tokio::time::sleep(Duration::from_secs(interval_s.load(Ordering::Relaxed).into())).await;
        }
    }
}
