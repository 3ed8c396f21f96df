//! Runs a proxy as a generation. The first one shares its process with the supervisor.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use futures::FutureExt;
use generation::{Generation, Inheritance, Order};
use machine::WorkDir;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::control;
use crate::successor::{self, Event};
use crate::supervisor::Supervisor;

fn work_dir() -> MutexGuard<'static, Option<WorkDir>> {
    static OPEN: Mutex<Option<WorkDir>> = Mutex::new(None);
    OPEN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Opens the work directory that all generations share. A temporary one is deleted when [`supervise`] returns.
pub fn open_work_dir(configured: &str, mesh: &str, name: &str) -> Result<PathBuf> {
    if let Some(inherited) = &Generation::current().inheritance.work_dir {
        return Ok(inherited.clone());
    }
    Ok(work_dir().insert(WorkDir::for_proxy(configured, mesh, name).context("--work-dir")?).path().to_owned())
}

/// Listens to SIGTERM, SIGINT and SIGUSR2. SIGUSR1 has no effect afterwards: logrotate sends it, but logs follow a rename anyway.
fn listen_to_signals() -> Result<[Signal; 3]> {
    let listen = |kind| signal(kind).context("could not listen to signals");
    drop(listen(SignalKind::user_defined1())?);
    Ok([listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?, listen(SignalKind::user_defined2())?])
}

/// Runs `proxy` in a process that a reload has started. When `proxy` begins, the [`Generation`] has its inheritance.
///
/// # Errors
/// The error of `proxy`, or that the supervisor is gone.
pub async fn run_successor(proxy: impl Future<Output = Result<()>>) -> Result<()> {
    // A signal to all processes must count once.
    let _ignored = listen_to_signals()?;
    successor::run(proxy).await
}

/// Runs `proxy` as the first generation, and then its successors, which get `arguments` and inherit `token`. Returns when the proxy
/// has stopped, and not because of a reload.
///
/// # Errors
/// The error of the serving generation.
pub async fn supervise(
    proxy: impl Future<Output = Result<()>>,
    arguments: Vec<OsString>,
    token: Option<String>,
) -> Result<()> {
    let [mut terminate, mut interrupt, mut drain] = listen_to_signals()?;
    let [agent_id, standby_key] = [(); 2].map(|()| uuid::Uuid::new_v4().to_string());
    let mut reports = Generation::install(Inheritance { agent_id, standby_key, token, ..Inheritance::default() });
    let (event_sender, mut events) = mpsc::unbounded_channel();
    let (request_sender, mut requests) = mpsc::channel(1);
    if !machine::is_pod() {
        tokio::spawn(background::named("reload-requests", control::serve(request_sender)));
    }
    let (order_sender, mut orders) = mpsc::unbounded_channel();
    let mut supervisor = Supervisor::new(arguments, order_sender, event_sender);
    let mut first = Box::pin(proxy.fuse());
    let ended = loop {
        let deadline = supervisor.deadline();
        tokio::select! {
            ended = &mut first => supervisor.handle(0, Event::Ended(ended)),
            Some(report) = reports.recv() => supervisor.handle(0, Event::Report(report)),
            Some(order) = orders.recv() => Generation::current().apply(order),
            Some((number, event)) = events.recv() => supervisor.handle(number, event),
            Some((request, reply)) = requests.recv() => supervisor.reload(&request, reply),
            () = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => supervisor.time_out(),
            _ = terminate.recv() => supervisor.stop(),
            _ = interrupt.recv() => supervisor.stop(),
            _ = drain.recv() => supervisor.order_all(Order::DrainInbounds),
        }
        supervisor.work_dir = work_dir().as_ref().map(|open| open.path().to_owned());
        if let Some(ended) = supervisor.take_result() {
            break ended;
        }
    };
    work_dir().take();
    ended
}
