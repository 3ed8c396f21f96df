//! The process of a later generation, from both sides. Its standard input is a socket to the supervisor.

use std::ffi::OsString;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream as StdUnixStream;

use anyhow::{Context, Result};
use generation::{Generation, GenerationReport, Inheritance, Order};
use machine::own_path;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::UnixStream;
use tokio::process::Command;
use tokio::sync::mpsc;

use crate::control::write_line;

/// A report of a generation to the supervisor, or its end.
pub(crate) enum Event {
    Report(GenerationReport),
    Ended(Result<()>),
}

/// The process of a later generation has failed. The main process exits with the same code, which tells systemd whether to restart it.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub struct SuccessorFailed {
    why: String,
    /// `None` after a signal.
    pub exit_code: Option<u8>,
}

/// Starts the `kuma-dp` that is on disk now. It is killed when the result is dropped.
///
/// Only the main thread may call this, because it has the capabilities.
pub(crate) fn spawn(
    arguments: &[OsString],
    inheritance: Inheritance,
    events: mpsc::UnboundedSender<(u32, Event)>,
) -> Result<mpsc::UnboundedSender<Order>> {
    let program = own_path()?;
    let (ours, theirs) = StdUnixStream::pair()?;
    let mut command = Command::new(program);
    command.args(arguments).arg("--successor").stdin(OwnedFd::from(theirs)).kill_on_drop(true);
    let mut child = command.spawn().with_context(|| format!("could not start {}", program.display()))?;
    let (reader, mut writer) = register(ours)?.into_split();
    let (sender, mut orders) = mpsc::unbounded_channel();
    tokio::spawn(background::named("successor", async move {
        // If a write fails, the process has exited.
        write_line(&mut writer, &inheritance).await.ok();
        let mut lines = BufReader::new(reader).lines();
        let mut is_open = true;
        let mut failure = None;
        let status = loop {
            tokio::select! {
                biased;
                line = lines.next_line(), if is_open => {
                    let line = line.ok().flatten();
                    is_open = line.is_some();
                    let Some(Ok(report)) = line.map(|line| serde_json::from_str(&line)) else { continue };
                    if let GenerationReport::Failed(why) = &report {
                        failure = Some(why.clone());
                    }
                    events.send((inheritance.number, Event::Report(report))).ok();
                }
                status = child.wait() => break status,
                order = orders.recv() => {
                    let Some(order) = order else { return };
                    write_line(&mut writer, &order).await.ok();
                }
            }
        };
        let ended = match status {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => {
                let why = failure.unwrap_or(format!("{} has ended with {status}", program.display()));
                Err(SuccessorFailed { why, exit_code: status.code().and_then(|code| code.try_into().ok()) }.into())
            }
            Err(error) => Err(error.into()),
        };
        events.send((inheritance.number, Event::Ended(ended))).ok();
    }));
    Ok(sender)
}

/// Runs `proxy` in a process that [`spawn`] has started, at most as long as the supervisor lives.
pub(crate) async fn run(proxy: impl Future<Output = Result<()>>) -> Result<()> {
    const GONE: &str = "the main process of kuma-dp is gone";
    let (reader, mut writer) = register(std::io::stdin().as_fd().try_clone_to_owned()?.into())?.into_split();
    let mut lines = BufReader::new(reader).lines();
    let inheritance: Inheritance = serde_json::from_str(&lines.next_line().await?.context(GONE)?)?;
    let mut reports = Generation::install(inheritance);
    let mut proxy = Box::pin(proxy);
    loop {
        tokio::select! {
            ended = &mut proxy => {
                if let Err(error) = &ended {
                    write_line(&mut writer, &GenerationReport::Failed(format!("{error:#}"))).await?;
                }
                return ended;
            }
            Some(report) = reports.recv() => write_line(&mut writer, &report).await.context(GONE)?,
            line = lines.next_line() => {
                if let Ok(order) = serde_json::from_str(&line?.context(GONE)?) {
                    Generation::current().apply(order);
                }
            }
        }
    }
}

fn register(stream: StdUnixStream) -> std::io::Result<UnixStream> {
    stream.set_nonblocking(true)?;
    UnixStream::from_std(stream)
}
