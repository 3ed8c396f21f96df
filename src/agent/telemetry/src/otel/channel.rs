//! Sends messages to a collector, and repeats them.

use std::time::Duration;

use background::Backoff;
use bytes::Bytes;
use tokio::time::Instant;

use super::backlog::Backlog;
use super::client::CollectorClient;
use super::config::{Backend, Signal};
use super::environment::OtelEnvironment;
use super::grpc::{Code, Failure};
use super::target::{Target, TargetError};
use crate::{LossReporter, MeshReceivers};

/// How long a message is repeated at most.
pub(super) const RETRY_TIME: Duration = Duration::from_secs(30);
const RETRIES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(8)).with_jitter(0.5, 1.0);

/// What the channels of a proxy share.
pub(crate) struct Outlets {
    pub(crate) environment: OtelEnvironment,
    pub(crate) receivers: MeshReceivers,
    pub(crate) losses: LossReporter,
}

/// A way to a collector.
pub(super) struct Channel {
    name: String,
    /// In the order of [`Signal::ALL`].
    clients: [Result<CollectorClient, TargetError>; 3],
    backlog: Backlog,
    losses: LossReporter,
}

impl Channel {
    /// The way to the collector of a backend.
    pub(super) fn to(backend: &Backend, outlets: &Outlets) -> Self {
        Self::new(backend, outlets, |signal| Target::new(backend, signal, &outlets.environment))
    }

    /// The way to a listener of Envoy that leads to a collector of metrics.
    pub(super) fn to_socket(path: &str, outlets: &Outlets) -> Self {
        let backend = Backend::for_metrics(path);
        Self::new(&backend, outlets, |signal| {
            Ok(Target { socket: Some(path.into()), ..Target::new(&backend, signal, &OtelEnvironment::default())? })
        })
    }

    fn new(backend: &Backend, outlets: &Outlets, find_target: impl Fn(Signal) -> Result<Target, TargetError>) -> Self {
        let build_client = |signal| Ok(CollectorClient::new(find_target(signal)?, outlets.receivers.clone()));
        Self {
            name: backend.name.clone(),
            clients: Signal::ALL.map(build_client),
            backlog: Backlog::default(),
            losses: outlets.losses.for_receiver(),
        }
    }

    /// Sends a message, and repeats it for `retry_time` if the collector allows that. A loss is counted and reported.
    pub(super) async fn deliver(&self, signal: Signal, message: Bytes, retry_time: Duration) -> Result<(), Failure> {
        let sent = self.send_repeatedly(signal, message, retry_time).await;
        sent.inspect_err(|failure| self.report_loss(signal, failure))
    }

    pub(super) fn report_loss(&self, signal: Signal, failure: &Failure) {
        metrics::counter!("telemetry_exports_dropped_total", "signal" => signal.name()).increment(1);
        // Metrics come at an interval, so the log needs no limit for them.
        let losses = if signal == Signal::Metrics { &self.losses.for_receiver() } else { &self.losses };
        losses.add(&format!("{} for the collector {}", signal.name(), self.name), &failure.message);
    }

    async fn send_repeatedly(&self, signal: Signal, message: Bytes, retry_time: Duration) -> Result<(), Failure> {
        let client = self.clients[signal as usize].as_ref();
        let client = client.map_err(|why| Failure::new(Code::FailedPrecondition, why.to_string()))?;
        let message = self.backlog.add(client.encode(message))?;
        let started = Instant::now();
        let mut backoff = RETRIES;
        loop {
            let Err(failure) = client.send(message.clone()).await else { return Ok(()) };
            let pause = failure.retry_after.map(|asked| asked.max(backoff.next_pause()));
            let in_time = pause.filter(|pause| *pause < retry_time.saturating_sub(started.elapsed()));
            tokio::time::sleep(in_time.ok_or(failure)?).await;
        }
    }
}
