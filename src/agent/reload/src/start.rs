//! Runs a proxy as a generation. The first one shares its process with the supervisor.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use futures::FutureExt;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::control;
use super::successor::{self, Event};
use super::supervisor::Supervisor;
use crate::credentials::command_line::take_token;
use crate::generation::{Generation, Inheritance, Order};
use crate::machine::{self, WorkDir};
use crate::settings::flags::RunFlags;

fn work_dir() -> MutexGuard<'static, Option<WorkDir>> {
    static OPEN: Mutex<Option<WorkDir>> = Mutex::new(None);
    OPEN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Opens the work directory that all generations share. A temporary one is deleted when [`supervise`] returns.
pub(crate) fn open_work_dir(configured: &str, mesh: &str, name: &str) -> Result<PathBuf> {
    if let Some(inherited) = &Generation::current().inheritance.work_dir {
        return Ok(inherited.clone());
    }
    Ok(work_dir().insert(WorkDir::for_proxy(configured, mesh, name).context("--work-dir")?).path().to_owned())
}

/// Runs `proxy`, and its successors, which get `arguments`. Returns when the proxy has stopped, and not because of a reload.
///
/// # Errors
/// That of the serving generation.
pub(crate) async fn supervise(
    mut flags: RunFlags,
    arguments: Vec<OsString>,
    proxy: impl AsyncFnOnce(RunFlags) -> Result<()>,
) -> Result<()> {
    // A successor ignores them, so a signal to all processes counts once.
    let listen = |kind| signal(kind).context("could not listen to signals");
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut drain = listen(SignalKind::user_defined2())?;
    if flags.successor {
        return successor::run(flags, proxy).await;
    }
    if let Some(descriptor) = flags.dataplane_token_fd.take() {
        flags.dataplane_token = Some(take_token(descriptor)?);
    }
    let [agent_id, standby_key] = [(); 2].map(|()| uuid::Uuid::new_v4().to_string());
    let token = flags.dataplane_token.clone();
    let mut reports = Generation::install(Inheritance { agent_id, standby_key, token, ..Inheritance::default() });
    let (event_sender, mut events) = mpsc::unbounded_channel();
    let (request_sender, mut requests) = mpsc::channel(1);
    if !machine::is_pod() {
        tokio::spawn(background::named("reload-requests", control::serve(request_sender)));
    }
    let (order_sender, mut orders) = mpsc::unbounded_channel();
    let mut supervisor = Supervisor::new(arguments, order_sender, event_sender);
    let mut first = Box::pin(proxy(flags).fuse());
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
