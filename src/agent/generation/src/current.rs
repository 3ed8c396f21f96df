//! The generation of this process. Like signals and inherited files, it belongs to the whole process.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, Result};
use logging::SystemdState;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::messages::{GenerationReport, Inheritance, Order};

static CURRENT: OnceLock<Generation> = OnceLock::new();

/// The role of a generation. One of them serves at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// A reload has started it, and its predecessor still serves.
    Starting,
    /// The generation answers DNS and probes, writes the shared files, and represents the proxy at the control plane.
    Serving,
    /// The generation only keeps its open connections.
    Draining,
}

/// The link of this agent to its supervisor.
pub struct Generation {
    pub inheritance: Inheritance,
    /// Cancelled by [`Order::DrainInbounds`].
    pub drain_inbounds: CancellationToken,
    phase: watch::Sender<Phase>,
    stops: Semaphore,
    reports: mpsc::UnboundedSender<GenerationReport>,
    input: OnceLock<String>,
}

/// The directory with the sockets that belong to one generation. The name is short, because their paths are limited.
pub fn directory(work_dir: &Path, number: u32) -> PathBuf {
    work_dir.join(format!(".g{number}"))
}

impl Generation {
    /// Sets the generation of this process, before anything asks for it. Returns its reports.
    pub fn install(inheritance: Inheritance) -> mpsc::UnboundedReceiver<GenerationReport> {
        let (reports, receiver) = mpsc::unbounded_channel();
        CURRENT.get_or_init(|| Self::new(inheritance, reports));
        receiver
    }

    /// Without a supervisor, it is one that always serves.
    pub fn current() -> &'static Self {
        CURRENT.get_or_init(|| Self::new(Inheritance::default(), mpsc::unbounded_channel().0))
    }

    fn new(inheritance: Inheritance, reports: mpsc::UnboundedSender<GenerationReport>) -> Self {
        Self {
            phase: watch::Sender::new(if inheritance.number == 0 { Phase::Serving } else { Phase::Starting }),
            input: inheritance.input.clone().map(OnceLock::from).unwrap_or_default(),
            inheritance,
            drain_inbounds: CancellationToken::new(),
            stops: Semaphore::new(0),
            reports,
        }
    }

    /// The inheritance of later generations.
    pub fn pass_on(&self) -> Inheritance {
        Inheritance { input: self.input.get().cloned(), ..self.inheritance.clone() }
    }

    /// The standard input of `kuma-dp run`.
    pub fn read_input(&self) -> Result<String> {
        if let Some(text) = self.input.get() {
            return Ok(text.clone());
        }
        let text = text_files::read_from(std::io::stdin()).context("could not read standard input")?;
        Ok(self.input.get_or_init(|| text).clone())
    }

    pub fn apply(&self, order: Order) {
        match order {
            Order::Serve => self.phase.send_modify(|phase| *phase = Phase::Serving),
            Order::Retire => self.phase.send_modify(|phase| *phase = Phase::Draining),
            Order::Stop => self.stops.add_permits(1),
            Order::DrainInbounds => self.drain_inbounds.cancel(),
        }
    }

    pub fn report(&self, report: GenerationReport) {
        // Without a supervisor, the process is about to exit.
        self.reports.send(report).ok();
    }

    /// Sets the status in systemd, which listens only to the supervisor.
    pub fn report_status(&self, state: SystemdState, text: String) {
        self.report(GenerationReport::Status { is_ready: state == SystemdState::Ready, text });
    }

    pub fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    pub fn watch_phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    /// Waits until the phase is another one.
    pub async fn leave(&self, phase: Phase) {
        self.watch_phase().wait_for(|now| *now != phase).await.ok();
    }

    /// Waits for [`Phase::Draining`].
    pub async fn retired(&self) {
        self.watch_phase().wait_for(|now| *now == Phase::Draining).await.ok();
    }

    /// The key that a new stream to the control plane must present; `None` in the serving generation.
    pub fn standby_key(&self) -> Option<&str> {
        (self.phase() != Phase::Serving).then_some(&self.inheritance.standby_key)
    }

    /// Waits until a stream that was opened with this result of [`Self::standby_key`] must be replaced.
    pub async fn role_changed(&self, standby_key: Option<&str>) {
        self.watch_phase().wait_for(|now| (*now == Phase::Serving) == standby_key.is_some()).await.ok();
    }

    /// Waits for the next stop signal.
    pub async fn stop_signal(&self) {
        if let Ok(permit) = self.stops.acquire().await {
            permit.forget();
        }
    }

    /// Runs a part only in [`Phase::Serving`]; its token is cancelled afterwards. Returns at `stop`, or if the part ends by itself.
    pub async fn while_serving<P: Future<Output = Result<()>>>(
        &self,
        stop: CancellationToken,
        part: impl FnOnce(CancellationToken) -> P,
    ) -> Result<()> {
        stop.run_until_cancelled(self.leave(Phase::Starting)).await;
        if self.phase() == Phase::Serving {
            let own = stop.child_token();
            let mut part = Box::pin(part(own.clone()));
            tokio::select! {
                ended = &mut part => return ended,
                () = self.retired() => own.cancel(),
            }
            part.await?;
        }
        stop.cancelled().await;
        Ok(())
    }
}
