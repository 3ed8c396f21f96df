//! A thread with its own network, mount and host name namespaces. Sockets and processes that it creates are in them.

use std::path::PathBuf;
use std::sync::mpsc;

use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, gettid};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

/// The namespaces have no name, so the kernel removes them with the thread and their last process.
#[derive(Debug)]
pub(crate) struct Namespace {
    pub(crate) thread_id: Pid,
    runtime: Handle,
    _stop: oneshot::Sender<()>,
}

impl Namespace {
    /// Fails without the capability `SYS_ADMIN`.
    pub(crate) fn new() -> nix::Result<Self> {
        let (created, result) = mpsc::channel();
        std::thread::spawn(move || {
            let entered = unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS);
            let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime can be created");
            let (_stop, stopped) = oneshot::channel();
            created.send(entered.map(|()| Self { thread_id: gettid(), runtime: runtime.handle().clone(), _stop })).ok();
            runtime.block_on(stopped).ok();
        });
        result.recv().expect("the thread of a namespace starts")
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.runtime.spawn(task).abort_handle()
    }

    /// Runs the task on the thread, and waits for it.
    pub(crate) fn enter<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> T {
        self.runtime.block_on(self.runtime.spawn(task)).expect("a task in a namespace does not panic")
    }

    /// Sends SIGKILL to all processes in the network namespace.
    pub(crate) fn kill_processes(&self) {
        let network = |pid: Pid| -> Option<PathBuf> { std::fs::read_link(format!("/proc/{pid}/ns/net")).ok() };
        let Some(own) = network(self.thread_id) else { return };
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).map(Pid::from_raw);
        for pid in pids.filter(|pid| network(*pid).as_ref() == Some(&own)) {
            kill(pid, Signal::SIGKILL).ok();
        }
    }
}
