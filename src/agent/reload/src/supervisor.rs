//! Decides which generation serves.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use generation::{Generation, GenerationReport, Inheritance, Order};
use logging::SystemdState;
use model::kinds::duration::GoDuration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::control::{Outcome, ReloadRequest};
use crate::successor::{self, Event};

/// Each needs memory, and a stream to the control plane.
const GENERATIONS_MAX: usize = 4;
/// How long a generation may take to follow an order.
const ORDER_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct Supervisor {
    pub(crate) work_dir: Option<PathBuf>,
    arguments: Vec<OsString>,
    events: mpsc::UnboundedSender<(u32, Event)>,
    running: BTreeMap<u32, mpsc::UnboundedSender<Order>>,
    serving: u32,
    newest: u32,
    /// The broker of the serving generation, or why it cannot be replaced.
    broker: Result<PathBuf, NotReloadable>,
    reload: Option<Reload>,
    is_stopping: bool,
    /// Whether the serving generation has a stream to the control plane.
    is_connected: bool,
    /// How the serving generation has ended.
    result: Option<Result<()>>,
}

#[derive(Clone, Debug, thiserror::Error)]
enum NotReloadable {
    #[error("the proxy has not started Envoy yet: wait for it, or restart it")]
    Starting,
    /// The reason is a text, because it can come from a later release.
    #[error("this proxy can only be restarted: {0}")]
    Unsupported(String),
}

struct Reload {
    reply: oneshot::Sender<Outcome>,
    deadline: Instant,
    step: Step,
}

enum Step {
    /// The newest generation starts.
    Starting { timeout: Duration, status: String },
    /// The newest generation takes over. Each side describes the result.
    Switching { serving: Option<String>, draining: Option<String> },
    /// The newest generation has failed for this reason, and must stop accepting.
    Aborting(String),
}

impl Supervisor {
    pub(crate) fn new(
        arguments: Vec<OsString>,
        first: mpsc::UnboundedSender<Order>,
        events: mpsc::UnboundedSender<(u32, Event)>,
    ) -> Self {
        Self {
            work_dir: None,
            arguments,
            events,
            running: [(0, first)].into(),
            serving: 0,
            newest: 0,
            broker: Err(NotReloadable::Starting),
            reload: None,
            is_stopping: false,
            is_connected: false,
            result: None,
        }
    }

    /// When [`Self::time_out`] is due.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.reload.as_ref().map(|reload| reload.deadline)
    }

    /// The result of the process, once it should exit. After a crash it does not wait for others, because nothing accepts connections.
    pub(crate) fn take_result(&mut self) -> Option<Result<()>> {
        self.result.take_if(|_| !self.is_stopping || self.running.is_empty())
    }

    pub(crate) fn stop(&mut self) {
        self.is_stopping = true;
        SystemdState::Stopping.report("Draining");
        self.abort("the proxy was told to stop".to_owned());
        self.order_all(Order::Stop);
    }

    pub(crate) fn order_all(&self, order: Order) {
        self.running.keys().for_each(|number| self.order(*number, order));
    }

    fn order(&self, number: u32, order: Order) {
        if let Some(orders) = self.running.get(&number) {
            orders.send(order).ok();
        }
    }

    pub(crate) fn reload(&mut self, &ReloadRequest { timeout }: &ReloadRequest, reply: oneshot::Sender<Outcome>) {
        match self.start_successor() {
            Ok(()) => {
                let step = Step::Starting { timeout, status: String::new() };
                self.reload = Some(Reload { reply, deadline: Instant::now() + timeout, step });
            }
            Err(error) => drop(reply.send(Outcome::Failed(format!("{error:#}. Nothing was changed")))),
        }
    }

    fn start_successor(&mut self) -> Result<()> {
        let generation = Generation::current();
        ensure!(!self.is_stopping && !generation.drain_inbounds.is_cancelled(), "the proxy is stopping");
        ensure!(self.reload.is_none(), "another reload is in progress");
        ensure!(
            self.running.len() < GENERATIONS_MAX,
            "{} previous processes still have open connections: wait until one exits, or restart the proxy, which closes them",
            self.running.len() - 1
        );
        let predecessor = Some(self.broker.clone()?);
        self.newest += 1;
        tracing::info!(generation = self.newest, "reloading");
        let inheritance =
            Inheritance { number: self.newest, predecessor, work_dir: self.work_dir.clone(), ..generation.pass_on() };
        self.running.insert(self.newest, successor::spawn(&self.arguments, inheritance, self.events.clone())?);
        Ok(())
    }

    pub(crate) fn handle(&mut self, number: u32, event: Event) {
        match event {
            Event::Ended(ended) => self.handle_end(number, ended),
            Event::Report(report) if number == self.serving => self.handle_serving(report),
            Event::Report(report) => self.handle_standby(number, report),
        }
        if let Some(Step::Switching { serving: Some(_), draining: Some(_) }) = self.step() {
            self.finish();
        }
    }

    fn handle_serving(&mut self, report: GenerationReport) {
        match report {
            GenerationReport::Status { is_ready, text } if !self.is_stopping => {
                if is_ready { SystemdState::Ready } else { SystemdState::Waiting }.report(&text);
            }
            GenerationReport::Connected(is_connected) => self.is_connected = is_connected,
            GenerationReport::NotReloadable(why) => self.broker = Err(NotReloadable::Unsupported(why)),
            GenerationReport::Serving { description, broker } => {
                self.broker = Ok(broker);
                if let Some(Step::Switching { serving, .. }) = self.step() {
                    *serving = Some(description);
                }
            }
            _ => {}
        }
    }

    fn handle_standby(&mut self, number: u32, report: GenerationReport) {
        let is_newest = number == self.newest;
        let is_connected = self.is_connected;
        match (self.step(), report) {
            (Some(Step::Switching { draining, .. }), GenerationReport::Draining { description }) => {
                *draining = Some(description);
            }
            _ if !is_newest => {}
            (Some(Step::Starting { status, .. }), GenerationReport::Status { text, .. }) => {
                *status = format!(" ({text})")
            }
            (_, GenerationReport::Ready { outage: Some(why) }) if is_connected => {
                self.abort(format!(
                    "the new process cannot connect to the control plane, while the previous one is connected: {why}"
                ));
            }
            (Some(Step::Starting { .. }), GenerationReport::Ready { .. }) => {
                self.order(number, Order::Serve);
                self.order(self.serving, Order::Retire);
                self.serving = number;
                self.advance(Step::Switching { serving: None, draining: None });
            }
            (Some(Step::Aborting(_)), GenerationReport::Draining { .. }) => self.finish(),
            (_, GenerationReport::Failed(why)) => self.abort(why),
            _ => {}
        }
    }

    fn handle_end(&mut self, number: u32, ended: Result<()>) {
        self.running.remove(&number);
        if let Some(work_dir) = &self.work_dir {
            std::fs::remove_dir_all(generation::directory(work_dir, number)).ok();
        }
        if number == self.serving {
            self.result = Some(ended);
        } else if number == self.newest && self.reload.is_some() {
            self.abort(ended.err().map_or("the new process has exited".to_owned(), |error| format!("{error:#}")));
            self.finish();
        } else if let Err(error) = ended {
            tracing::error!(generation = number, "a previous process has failed while it drained: {error:#}");
        }
    }

    pub(crate) fn time_out(&mut self) {
        match self.step() {
            Some(Step::Starting { timeout, status }) => {
                let why = format!("the new process was not ready within {}{status}", GoDuration::from(*timeout));
                self.abort(why);
            }
            // Dropping the channel for its orders kills the process.
            Some(Step::Aborting(_)) => self.handle_end(self.newest, Ok(())),
            Some(Step::Switching { .. }) | None => self.finish(),
        }
    }

    /// The new Envoy may have accepted connections already, so it drains like an old one.
    fn abort(&mut self, why: String) {
        if let Some(Step::Starting { .. }) = self.step() {
            self.order(self.newest, Order::Retire);
            self.advance(Step::Aborting(why));
        }
    }

    fn step(&mut self) -> Option<&mut Step> {
        self.reload.as_mut().map(|reload| &mut reload.step)
    }

    fn advance(&mut self, step: Step) {
        if let Some(reload) = &mut self.reload {
            (reload.step, reload.deadline) = (step, Instant::now() + ORDER_TIMEOUT);
        }
    }

    fn finish(&mut self) {
        let Some(Reload { reply, step, .. }) = self.reload.take() else { return };
        let outcome = match step {
            Step::Switching { serving: Some(serving), draining: Some(draining) } => {
                Outcome::Reloaded(vec![serving, draining])
            }
            Step::Aborting(why) => {
                self.order(self.serving, Order::Serve);
                Outcome::Failed(format!("the reload has failed, and the previous version keeps serving: {why}"))
            }
            _ => Outcome::Failed("the handover was not confirmed: see the log of the proxy, and restart it".to_owned()),
        };
        match &outcome {
            Outcome::Reloaded(lines) => tracing::info!("reloaded: {}", lines.join(" ")),
            Outcome::Failed(why) => tracing::error!("{why}"),
        }
        // The command may have been interrupted.
        reply.send(outcome).ok();
    }
}
